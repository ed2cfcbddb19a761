"""`OPTIONS`: how each option is read, and what it means. `verbs` says which verb has which.

An option has one name: it is a flag of the command line, a name of ``--data``, an argument of the Python function and
a variable of the role.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, fields
from pathlib import Path
from typing import Any, Literal

from shardwright.app.options.run_options import read_bandwidth, read_consents, read_pattern, read_seconds, read_switch
from shardwright.app.request import Into, Request
from shardwright.errors import OptionError
from shardwright.imports.source_url import PASSWORD_VARIABLE
from shardwright.model.backup_place import Place, Remote, is_remote, read_remote, require_directory
from shardwright.model.drill import DrillKind
from shardwright.model.input_limits import DIGITS, is_count, path_excess


@dataclass(frozen=True, slots=True)
class Kind:
    """A kind of value.

    Attributes:
        read: gets the option's name and a value, as text or as a Python value. Raises `ShardwrightError` if it is invalid.
        type: its type, as Ansible's argument specs name it.
        must_exist: whether a flag takes only a file that exists.
    """

    read: Callable[[str, object], Any]
    type: Literal["bool", "int", "str", "path", "list", "raw"]
    must_exist: bool = False


@dataclass(frozen=True, slots=True)
class Option:
    """One option. If it is not given, it has the default of its field in `Request`.

    Attributes:
        kind: the kind of its value.
        metavar: the word that stands for the value in help texts; empty for a switch.
        meaning: what it does, in words that fit each front end.
        default: its default in words, if the flag's help names it.
        flag_help: the flag's help, if that differs from `meaning`.
    """

    kind: Kind
    metavar: str
    meaning: str
    default: str = ""
    flag_help: str = ""

    @property
    def help(self) -> str:
        """The help of its flag."""
        text = self.flag_help or self.meaning
        return f"{text} Default: {self.default}." if self.default else text

    def read(self, name: str, value: object) -> Any:
        """See `Kind.read`."""
        return self.kind.read(name, value)


_EMPTY_IS_UNSET = (
    *("allow", "apt_lock_wait", "bandwidth", "deep", "drill_target", "from_backup", "identity"),
    *("into", "primary", "rebalance_primaries", "rebalance_replicas", "reports", "server"),
)
"""An empty value of the others is refused: without `plan`, `signers` or `keys`, a run would do more or check less."""


def without_unset(given: Mapping[str, object]) -> dict[str, object]:
    """The values that are set. CI gives an empty text for an input that nobody has filled in."""
    empty = {name for name in _EMPTY_IS_UNSET if given.get(name) == ""}
    return {name: value for name, value in given.items() if value is not None and name not in empty}


def default_of(name: str) -> object:
    """The value of an option that is not given."""
    return next(field.default for field in fields(Request) if field.name == name)


def _text(_: str, value: object) -> str:
    return str(value)


def _path(name: str, value: object) -> Path:
    if not str(value):  # an unset variable of the shell; the working directory was hardly meant
        raise OptionError("option-refused", f"{name} is empty, wanted a path", hint=f"--data {name}=PATH")
    if excess := path_excess(str(value)):
        raise OptionError("option-refused", f"{name} is {excess[0]}, wanted {excess[1]}", hint=f"--data {name}=PATH")
    return Path(str(value)).expanduser()


def _command(name: str, value: object) -> str:
    if not isinstance(value, str) or not value.strip() or "\0" in value:  # perhaps an unset variable of the shell
        text = f"{name} is {'empty' if value == '' else 'no shell command'}, wanted one such as 'apt-get -y upgrade'"
        raise OptionError("option-refused", text, hint=f"to reboot without a command, leave out {name}")
    return value


def _place(name: str, value: object) -> Place:
    if isinstance(value, Remote):
        return value
    if isinstance(value, str):
        if is_remote(value):
            return read_remote(value)
        require_directory(value)
    return _path(name, value)


def _consents(_: str, value: object) -> tuple[str, ...]:
    items = value if isinstance(value, list | tuple | set | frozenset) else [value]
    return read_consents(word for item in items for word in str(item).split(","))


def _sources(name: str, value: object) -> tuple[str, ...]:
    """A text is one source, even with commas: file names and URLs may have them."""
    items = tuple(map(str, value if isinstance(value, list | tuple) else [value]))
    if not all(items):  # an unset variable of the shell
        raise OptionError("option-refused", f"one of the {name} is empty", hint=f"--data {name}=FILE.rdb")
    return items


def _servers(name: str, value: object) -> tuple[str, ...]:
    items = value if isinstance(value, list | tuple) else str(value).split(",")
    names = tuple(str(item).strip() for item in items)
    if not names or not all(names):  # an unset variable of the shell must not mean all servers
        raise OptionError("option-refused", f"one of the {name} is empty", hint="name each one; for all, name none")
    return names


def _bandwidth(_: str, value: object) -> float:
    return read_bandwidth(str(value))


def _keep(name: str, value: object) -> int:
    text = str(value)
    if not is_count(text):
        found = f"{name} is {text[:60]!r}, wanted a number of at most {DIGITS} digits"
        raise OptionError("keep-invalid", found, hint=f"--data {name}=1")
    return int(text)


def _drill(_: str, value: object) -> DrillKind:
    if value not in list(DrillKind):
        raise OptionError("drill-kind-unknown", f"drill is {str(value)!r}", hint=f"one of: {', '.join(DrillKind)}")
    return DrillKind(str(value))


def _into(_: str, value: object) -> Into:
    if value not in list(Into):
        raise OptionError("option-refused", f"into is {str(value)!r}", hint=f"one of: {', '.join(Into)}")
    return Into(str(value))


_SWITCH = Kind(read_switch, "bool")
_TEXT = Kind(_text, "str")
_COUNT = Kind(_keep, "int")
_SECONDS = Kind(read_seconds, "int")
_PATH = Kind(_path, "path")
_FILE = Kind(_path, "path", must_exist=True)
_PLACE = Kind(_place, "path")

OPTIONS: Mapping[str, Option] = {
    "allow": Option(
        Kind(_consents, "list"),
        "HAZARD",
        "Hazards that you allow, by name. The error message tells you the name.",
        flag_help="Allow this hazard. May be repeated.",
    ),
    "reports": Option(_PATH, "DIR", "Directory of the reports.", str(default_of("reports"))),
    "plan": Option(
        _PATH,
        "FILE",
        "Carry out the plan in this file, which was saved with the option out.",
        flag_help="Carry out the plan in this file, which plan --out wrote.",
    ),
    "out": Option(_PATH, "FILE", "Save the plan, for deploy --plan or apply --plan."),
    "restart": Option(_SWITCH, "", "Whether to restart servers that need it, if that is safe."),
    "rebalance_primaries": Option(
        _SWITCH, "", "Spread primaries evenly over zones, racks and hosts, by manual failovers."
    ),
    "rebalance_replicas": Option(_SWITCH, "", "Swap replicas until each shard is in two zones. Each does a full sync."),
    "primary": Option(_TEXT, "SERVER", "Make this server the primary of its shard: a switchover."),
    "servers": Option(Kind(_servers, "list"), "SERVER", "Only these servers, Sentinels or hosts.", "all"),
    "bandwidth": Option(
        Kind(_bandwidth, "str"),
        "SIZE",
        "Limit for the data that is moved, in bytes per second, such as 50mb.",
        flag_help="Limit for the data that is moved, in bytes per second: 50mb.",
    ),
    "apt_lock_wait": Option(
        _SECONDS,
        "SECONDS",
        "Seconds to wait for another process that installs packages.",
        flag_help="Wait so long while another process installs packages.",
    ),
    "from_backup": Option(_PLACE, "DIR", "Restore this backup, or the newest one in this directory."),
    "into": Option(
        Kind(_into, "str"), "KIND", "What gets the data: new (a cluster without data), lost-shards, or running."
    ),
    "sources": Option(
        Kind(_sources, "raw"),
        "SOURCE",
        "RDB files or directories of them, SERVER/aside/TIME for files that a server keeps aside, "
        "or one redis:// or rediss:// URL of running servers.",
        flag_help="RDB file, directory or SERVER/aside/TIME, may be repeated; or one redis:// or rediss:// URL.",
    ),
    "shard": Option(_TEXT, "NAME", "Write only the keys of this shard that the running cluster lacks."),
    "keys": Option(
        Kind(read_pattern, "str"), "PATTERN", "Write only the keys like 'user:*' that the running cluster lacks."
    ),
    "identity": Option(_FILE, "FILE", "Private key that decrypts the backup."),
    "signers": Option(_FILE, "FILE", "Refuse a backup that none of these ssh keys has signed."),
    "server": Option(_FILE, "FILE", "Server program on this machine that reads snapshots.", "the bundled one"),
    "deep": Option(_SWITCH, "", "Check every key, not only a sample: its size, and that replicas have it."),
    "delete_data": Option(_TEXT, "NAME", "Delete the data, too. To confirm, give the cluster's name."),
    "keep": Option(_COUNT, "N", "How many backups, or unused versions of the engine, stay."),
    "drill": Option(Kind(_drill, "str"), "KIND", "What to break: process, host or zone.", str(default_of("drill"))),
    "drill_target": Option(_TEXT, "NAME", "Which one to break.", "the one with the most primaries"),
    "confirm_drill": Option(_TEXT, "NAME", "The cluster's name, to confirm the drill."),
    "run": Option(Kind(_command, "str"), "COMMAND", "Run this shell command as root on each host, before its reboot."),
    "if_needed": Option(_SWITCH, "", "Reboot only hosts whose system asks for it."),
    "run_wait": Option(
        _SECONDS,
        "SECONDS",
        "Seconds to wait for the command on one host.",
        str(default_of("run_wait")),
        flag_help="Wait so long for the command on one host.",
    ),
    "boot_wait": Option(
        _SECONDS,
        "SECONDS",
        "Seconds to wait for a host to come back.",
        str(default_of("boot_wait")),
        flag_help="Wait so long for a host to come back.",
    ),
    "start_over": Option(_SWITCH, "", "Do all of it again, even what an earlier run has finished."),
    "to": Option(_PLACE, "DIR", "Directory of the backups, or restic:REPOSITORY, or rclone:REMOTE:PATH."),
    "resume": Option(_SWITCH, "", "Complete the last backup, if it was interrupted."),
    "recipients": Option(_FILE, "FILE", "Encrypt with age for the public keys in this file."),
    "signing_key": Option(_FILE, "FILE", "Sign the manifest with this private ssh key."),
    "group": Option(_TEXT, "NAME", "Let this group read the backup."),
    "copy_to": Option(_TEXT, "DEST", "Then copy it to restic:REPOSITORY or rclone:REMOTE:PATH."),
    "via": Option(
        _TEXT,
        "HOST",
        "This host makes the copy. Its place may be the host's backup directory.",
        flag_help="This host makes the copy. DEST may be its backup directory.",
    ),
    "keep_copies": Option(_COUNT, "N", "How many copies of restic or rclone stay.", "all"),
    "partial": Option(_SWITCH, "", "If shards are down, back up the others, as a partial backup."),
    "cut_over": Option(_SWITCH, "", "Fence the running source, copy the rest, and prove that both are equal."),
    "lift_fence": Option(_SWITCH, "", "Only let the source take writes again."),
    "writers_stopped": Option(_SWITCH, "", "Nobody writes to the source: copy by SCAN, without replication."),
    "follow": Option(
        _SECONDS,
        "SECONDS",
        "Seconds to follow a running source while waiting for the cut-over.",
        "a week",
        flag_help="Wait so long for the cut-over.",
    ),
    "source_password_file": Option(
        _PATH, "FILE", "File with the source's password.", f"${PASSWORD_VARIABLE}", flag_help="The source's password."
    ),
    "sentinel_password_file": Option(
        _PATH,
        "FILE",
        "File with the password of the source's Sentinels, if they have their own.",
        flag_help="The password of its Sentinels, if they have their own.",
    ),
    "source_ca": Option(_PATH, "FILE", "CA of the source's certificates.", "those of this machine"),
    "source_cert": Option(_PATH, "FILE", "Client certificate for the source."),
    "source_key": Option(
        _PATH,
        "FILE",
        "Key of the client certificate, unless it is in the same file.",
        flag_help="Its key, unless that is in the same file.",
    ),
}
