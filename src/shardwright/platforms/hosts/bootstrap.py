"""How our scripts run on a host: the command line, the input for its stdin, and the parser for its output. Pure text.

Scripts are sent by stdin and never as arguments, because every user of the host can see arguments. The command line
works in every login shell, including csh and fish: it only starts `sh`, which reads the first line of stdin and runs
it. A login shell may print text of its own first; only what follows the line `BEGINS` is our output.

Scripts that may contain secrets run from a private directory, which is the script's `$1` and is removed at the end. A
script that did not arrive completely is not run. If a killed run has left such a directory with its secrets, the next
run removes it as soon as it holds the lock; without `flock`, only after an hour.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field

from shardwright.model.script_output import Output
from shardwright.model.secret import Secret

COMMAND = """sh -c 'IFS= read -r boot && eval "$(printf %b "$boot")"' shardwright"""
"""The command line of everything that we run on a host.

It has no line break and no exclamation mark, because csh interprets both.
"""

BEGINS = "shardwright begins"
"""The first line that our own script prints."""

COMPLETE = "#complete"
"""The last line of a script. If it is missing, the script did not arrive completely."""

NO_SUDO = "sudo-refused\t"
"""Starts the first line of the output if sudo is refused. The script then runs as the login user."""

REJECTED = "sudo-rejected\t"
"""Starts the only line of the output if sudo does not accept the password."""

BUSY = "host-busy\t"
"""Starts the last line of the output if a script has not run because of another. The rest names that one."""

AS_ROOT = r"""
export LC_ALL=C
unset sudo_password refused
as_root() { exec "$@"; }
refuse() { refused=yes; printf 'sudo-%s\t%s\n' "$1" "$(printf %s "$refusal" | tr '\n\t' '  ')"; }
if [ "$1" = password ]; then IFS= read -r sudo_password; fi
if [ "$1" = plain ] || [ "$(id -u)" = 0 ]; then :
elif refusal=$(sudo ${sudo_password+-k} -n sh -c : 2>&1 </dev/null); then as_root() { exec sudo -n -H "$@"; }
elif [ "$1" = sudo ]; then refuse refused
elif refusal=$(printf '%s\n' "$sudo_password" | sudo -k -S -p '' sh -c : 2>&1); then
  as_root() { { printf '%s\n' "$sudo_password"; exec cat; } | sudo -k -S -p '' -H "$@"; exit; }
else refuse rejected; exit 95
fi
"""
"""Defines `as_root COMMAND...`, which does not return. `$1` is ``plain``, ``sudo`` or ``password``.

A password is the next line of stdin. It is first tried alone: after a wrong one, sudo would take the lines of the script
for further tries, and if sudo needs none, the script would get it. `-k` makes both calls independent of sudo's cache.
"""

READ = AS_ROOT + "as_root sh -c 'eval \"$(cat)\"'"
"""The script is not an argument of sudo, because sudo logs its arguments on the host."""

CHANGE = (
    AS_ROOT
    + """
as_root sh -c '
umask 077
base=${XDG_RUNTIME_DIR:-${TMPDIR:-/tmp}}
if [ "$(id -u)" = 0 ] && [ -d /run ] && [ -w /run ]; then base=/run; fi
lock=$base/shardwright-change${1:+-$1}.$(id -u).lock
(set -C; [ -e "$lock" ] || [ -L "$lock" ] || : >"$lock")
[ -f "$lock" ] && [ ! -L "$lock" ] && [ -O "$lock" ] ||
  { echo "$lock is missing or belongs to another user: delete it as root, or set TMPDIR" >&2; exit 97; }
exec 9>>"$lock"
older=
if ! command -v flock >/dev/null; then older="-mmin +60"
elif ! flock -n 9 && ! timeout 10 flock 9; then
  read -r pid cluster <"$lock"
  holder="the process that has locked $lock"
  [ ! -d "/proc/${pid:-none}" ] || holder="a change${cluster:+ of $cluster} (pid $pid)"
  cat >/dev/null
  printf "host-busy\\t%s\\n" "$holder"
  exit 96
fi
echo "$$ ${2-}" 2>/dev/null >"$lock"
find "$base" -maxdepth 1 -name "shardwright-run${1:+-$1}.*" -user "$(id -u)" $older -exec rm -rf {} + 2>/dev/null
work=$(mktemp -d "$base/shardwright-run${1:+-$1}.XXXXXX") || exit 97
trap "rm -rf \\"$work\\"" EXIT
trap "exit 98" HUP INT TERM PIPE
cat >"$work/script"
if [ "$(tail -n 1 "$work/script")" != "#complete" ]; then echo truncated; exit 99; fi
sh "$work/script" "$work" </dev/null 9>&-
' sh"""
)
"""Runs one changing script at a time; the kernel hands the lock to one that waits. After 10 s, it prints `BUSY` instead.

Two words may follow. Only scripts with the same first word wait for each other. The second is the cluster's name.
"""

# Everything except tab, printable ASCII, and U+0080 to U+FFFF. As a negated set ([^...]) it takes 8 ms to compile.
_CONTROL = re.compile(r"[\x00-\x08\x0a-\x1f\x7f\U00010000-\U0010ffff]")


@dataclass(slots=True)
class Root:
    """How scripts become root on a host.

    Attributes:
        sudo: whether to use sudo if the login user is not root.
        password: for sudo, if it asks for one.
        variables: environment variables for the scripts.
        rejection: what sudo said when it rejected the password. It is not tried again: that could lock the account.
    """

    sudo: bool = False
    password: Secret | None = None
    variables: Mapping[str, str] = field(default_factory=dict, repr=False)
    rejection: str = field(default="", compare=False)

    def is_rejected(self, line: str) -> bool:
        """Whether this line of output says that sudo has rejected the password. If so, remembers it."""
        if line.startswith(REJECTED):
            self.rejection = " ".join(line.removeprefix(REJECTED).split()) or "no reason given"
        return line.startswith(REJECTED)


def boot_line(boot: str, *arguments: str) -> str:
    """The first line for `COMMAND`: it runs `boot` with these arguments."""
    return _one_line(f"set -- {shlex.join(arguments)}\nprintf '\\n{BEGINS}\\n'\n{boot}")


def root_input(boot: str, root: Root, script: str = "") -> str:
    """The stdin for `COMMAND`.

    Args:
        boot: `READ`, `CHANGE` for a script that ends with `COMPLETE`, or other text that starts with `AS_ROOT`.
        root: how to become root.
        script: the script that `boot` runs.
    """
    if not root.sudo or root.password is None:
        start = boot_line(boot, "sudo" if root.sudo else "plain")
    else:
        password = root.password.reveal().partition("\n")[0]  # sudo reads one line; the script must not get the rest
        start = f"{boot_line(boot, 'password')}{password}\n"
    return start + _exports(root) + script if script else start


def upload_input(script: str, root: Root) -> str:
    """The start of the stdin for `COMMAND`. All that follows is the input of `script`."""
    return root_input(f"{AS_ROOT}as_root {COMMAND}", root) + _one_line(_exports(root) + script)


def _exports(root: Root) -> str:
    """Sets the variables after sudo, which would drop them. Our parsers need the C locale."""
    words = [f"{name}={value}" for name, value in root.variables.items()]
    return f"export {shlex.join(words)} LC_ALL=C\n" if words else ""


def _one_line(text: str) -> str:
    return text.replace("\\", "\\\\").replace("\n", "\\n") + "\n"


def read_output(ok: bool, lines: Iterable[str], errors: Iterable[str]) -> tuple[Output, bool]:
    """The output of the script without control characters, and whether the script ran at all.

    If it did not run, `errors` has everything that was printed instead, for example by a login shell that refuses
    commands.
    """
    said, complaints = _clean(lines), _clean(errors)
    if BEGINS in said:
        return Output(ok, said[said.index(BEGINS) + 1 :], complaints), True
    return Output(False, (), tuple(line for line in (*said, *complaints) if line.strip())), False


def _clean(lines: Iterable[str]) -> tuple[str, ...]:
    return tuple(_CONTROL.sub("?", line) for line in lines)
