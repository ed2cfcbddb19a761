"""`Flags`: what the user has typed after `pyinfra`.

pyinfra's API does not tell a deploy script its flags. We read them from the command line, whose syntax is documented
and does not depend on the library that pyinfra parses it with. pyinfra has accepted the words by then.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass

SWITCHES = frozenset(
    (
        *("--dry", "--diff", "--yes", "--json", "--serial", "--no-wait", "--sudo", "--dzdo"),
        *("--same-sudo-password", "--use-sudo-password", "--use-sudo-login", "--ssh-password-prompt"),
        *("--debug", "--debug-all", "--debug-facts", "--debug-operations"),
    )
)
WITH_VALUE = frozenset(
    (
        *("--limit", "--exclude", "--fail-percent", "--data", "--group-data", "--config", "--chdir", "--parallel"),
        *("--sudo-user", "--su-user", "--dzdo-user", "--shell-executable", "--retry", "--retry-delay"),
        *("--ssh-user", "--ssh-port", "--ssh-key", "--ssh-key-password", "--ssh-password"),
        *("--user", "--port", "--key", "--key-password", "--password"),
    )
)


@dataclass(frozen=True, slots=True)
class Flags:
    """The words that matter to shardwright. `operations` are the deploy scripts, or a command with its arguments."""

    inventory: str
    operations: tuple[str, ...]
    switches: frozenset[str]
    limit: tuple[str, ...]
    exclude: tuple[str, ...]


def read_flags(arguments: Sequence[str]) -> Flags:
    """Read pyinfra's arguments, without the name of the program.

    Raises:
        ValueError: we can't be sure what they mean. The text quotes no value, which may be a password.
    """
    positional: list[str] = []
    switches: set[str] = set()
    values: dict[str, list[str]] = defaultdict(list)
    words = iter(arguments)
    for word in words:
        option, equals, value = word.partition("=")
        if word == "--":
            positional.extend(words)
        elif word == "-" or not word.startswith("-"):
            positional.append(word)
        elif option in WITH_VALUE:
            values[option].append(value if equals else next(words, ""))
        elif word in SWITCHES or re.fullmatch("-[vy]+", word):
            switches.add(word)
        else:
            # A newer pyinfra may have other ways to ask for a preview, a limit or an order.
            raise ValueError(f"run it without the option {option if option.startswith('--') else option[:2]}")
    if len(positional) < 2:
        raise ValueError("start it as: pyinfra INVENTORY SCRIPT")
    inventory, *operations = positional
    return Flags(
        inventory, tuple(operations), frozenset(switches), tuple(values["--limit"]), tuple(values["--exclude"])
    )
