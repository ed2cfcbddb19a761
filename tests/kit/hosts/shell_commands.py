"""Finds the commands that a shell script calls by name, also in substitutions, in `sh -c` and behind `timeout`."""

from __future__ import annotations

import re

_KEYWORDS = {"if", "then", "elif", "else", "while", "until", "do", "!", "{"}
_WRAPPERS = {
    **dict.fromkeys(("exec", "env", "setsid", "nohup", "nice", "xargs", "as_user", "as_root", "as_process"), 0),
    **dict.fromkeys(("as_author", "as_writer"), 0),
    **dict.fromkeys(("timeout", "limit", "with_file", "in_folder", "as_account", "flock"), 1),
    "as_ids": 3,
}
"""Commands that run another, with the number of arguments before it."""
_OPTIONS_WITH_VALUES = {("timeout", "-s"), ("timeout", "-k"), ("nice", "-n"), ("env", "-u"), ("flock", "-w")}
_REDIRECTION = re.compile(r"\d*(<<-?|[<>][<>&|]?) *")


def functions(script: str) -> set[str]:
    """The functions that the script defines."""
    return set(re.findall(r"(\w+)\(\) *[{(]", script))


def commands(script: str) -> set[str]:
    """The names of the programs, builtins and functions that it calls."""
    parser = _Parser(script)
    parser.command_list()
    assert not parser.next, f"not understood: {script[parser.at - 80 : parser.at + 80]}"
    return parser.names


class _Parser:
    def __init__(self, text: str) -> None:
        self.text, self.at = text.replace("\\\n", "  "), 0
        self.names: set[str] = set()

    @property
    def next(self) -> str:
        return self.text[self.at : self.at + 1]

    def take(self, pattern: str | re.Pattern[str]) -> str:
        found = re.compile(pattern).match(self.text, self.at)
        self.at = found.end() if found else self.at
        return found[0] if found else ""

    def command_list(self) -> None:
        """Reads up to the parenthesis that closes the list."""
        words: list[str] = []
        in_pattern, document_end = False, ""
        while self.next:
            if self.take(r"[ \t]+|#.*"):
                continue
            if redirection := self.take(_REDIRECTION):
                target = self.word()
                document_end = target if "<<" in redirection else document_end
            elif separator := self.take(r";;|[;&|()\n]"):
                if separator == "\n" and document_end:
                    self.take(rf"(?sm).*?^\t*{document_end}$")
                    document_end = ""
                if in_pattern:
                    in_pattern = separator != ")"
                    continue
                self.note(words)
                words, in_pattern = [], separator == ";;"
                if separator == "(":
                    self.command_list()
                elif separator == ")":
                    return
            elif (word := self.word()) == "esac":
                in_pattern = False
            elif words[:1] == ["case"] and word == "in":
                words, in_pattern = [], True
            elif not in_pattern and (words or word not in _KEYWORDS):
                words.append(word)
        self.note(words)

    def word(self, ends: str = " \t\n;&|()<>") -> str:
        """Reads a word, and returns it without quotes. Each substitution becomes a dollar sign."""
        word = ""
        while self.next and self.next not in ends:
            if self.take(r"\$\(\((?:[^()]|\((?:[^()]|\([^()]*\))*\))*\)\)"):
                word += "$"
            elif self.take(r"\$\("):
                self.command_list()
                word += "$"
            elif self.take(r"\$\{"):
                self.word("}")
                word += "$" + self.take("}")
            elif ends != '"' and (quoted := self.take("'[^']*'")):
                word += quoted[1:-1]
            elif self.take('"'):
                word += self.word('"')
                self.take('"')
            else:
                word += self.take(r"(?s)\\?.")[-1]
        return word

    def note(self, words: list[str]) -> None:
        while words and re.match(r"\w+=", words[0]):
            words = words[1:]
        if not words:
            return
        name, *arguments = words
        name = re.sub(r"^(/usr)?/s?bin/", "", name)
        if re.fullmatch(r"[a-z][\w.-]*", name):
            self.names.add(name)
        if name in ("sh", "bash", "su") and "-c" in arguments:
            self.names |= commands(arguments[arguments.index("-c") + 1])
        elif name == "trap":
            self.names |= commands(arguments[0])
        elif "-exec" in arguments:
            self.note(arguments[arguments.index("-exec") + 1 :])
        elif name in _WRAPPERS:
            while arguments and arguments[0].startswith("-"):
                arguments = arguments[2 if (name, arguments[0]) in _OPTIONS_WITH_VALUES else 1 :]
            self.note(arguments[_WRAPPERS[name] :])
