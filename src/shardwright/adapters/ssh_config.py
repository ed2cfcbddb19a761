"""What ssh would do for a host: the user's ssh configuration, under the `ssh` fields of the spec.

The ssh program evaluates the configuration (`ssh -G`), because only it knows all of `Match`, `Include` and its tokens.
"""

from __future__ import annotations

import getpass
import glob
import os
import pwd
import re
import shlex
import subprocess
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from shardwright.spec.local_files.file_access import denial
from shardwright.spec.local_files.regular_files import read_configuration
from shardwright.spec.model import Ssh
from shardwright.spec.values.jump_host import NONE

Options = Mapping[str, list[str]]
"""The values of each option, by its name in lower case."""

SSH_SECONDS = 10
SYSTEM = Path("/etc/ssh")
_RELEVANT = re.compile(
    r"^\s*(hostname|user|port|identit|certificatefile|proxy|\w*knownhostsfile|hostkeyalias|connecttimeout|canonical)",
    re.IGNORECASE | re.MULTILINE,
)
_DEFAULT_KEYS = {"~/.ssh/id_rsa", "~/.ssh/id_ecdsa", "~/.ssh/id_ed25519"}


@dataclass(frozen=True, slots=True)
class Login:
    """How to log in to one host.

    Attributes:
        name: what is given to ssh.
        hostname: what ssh connects to.
        user: None for the current one.
        port: TCP port.
        keys: the named key files that exist; with none, the default keys count.
        only_keys: whether the agent's other keys stay unused (`IdentitiesOnly`).
        certificate: `CertificateFile`.
        agent: path of the agent's socket, if it is not that of $SSH_AUTH_SOCK; empty for no agent.
        known_hosts: the user's files. New keys go to the first.
        system_known_hosts: `GlobalKnownHostsFile`.
        key_alias: `HostKeyAlias`.
        accepts_new: whether the configuration accepts new host keys.
        proxy_jump: `ProxyJump`; empty for none.
        proxy_command: `ProxyCommand`; empty for none.
        seconds: `ConnectTimeout`.
    """

    name: str
    hostname: str
    user: str | None
    port: int
    keys: tuple[str, ...]
    only_keys: bool
    certificate: str
    agent: str | None
    known_hosts: tuple[str, ...]
    system_known_hosts: tuple[str, ...]
    key_alias: str
    accepts_new: bool
    proxy_jump: str
    proxy_command: str
    seconds: int | None

    @property
    def key_name(self) -> str:
        """The host's name in known_hosts, unless it has a `key_alias`."""
        return self.hostname if self.port == 22 else f"[{self.hostname}]:{self.port}"


def resolve(name: str, ssh: Ssh, parse: Callable[[str, str], Options]) -> Login:
    """The login to `name`. The fields of `ssh` count like options on ssh's command line.

    Args:
        name: a host or an alias.
        ssh: the fields of the spec.
        parse: reads a file and returns the options for a name; used if the ssh program is missing or fails.
    """
    options = _options(name, ssh, parse)

    def one(option: str) -> str:
        value = next(iter(options.get(option, ())), "")
        return "" if value.lower() == NONE else value

    hostname, user, port = one("hostname") or name, ssh.user or one("user"), ssh.port or int(one("port") or 22)

    def expanded(text: str) -> str:
        return re.sub("%(.)", lambda match: token(match[1]), text)

    def token(letter: str) -> str:
        if letter == "u" or (letter == "r" and not user):
            return getpass.getuser()
        machine = os.uname().nodename
        values = {"%": "%", "h": hostname, "p": port, "r": user, "n": name, "k": one("hostkeyalias") or name}
        values |= {"d": Path.home(), "i": os.getuid(), "l": machine, "L": machine.partition(".")[0]}
        return str(values.get(letter, f"%{letter}"))

    def path(text: str) -> str:
        return os.path.expanduser(os.path.expandvars(expanded(text)))

    def paths(option: str, default: str) -> tuple[str, ...]:
        files = []
        for text in re.split(r'"? +"?(?=[/~%])', one(option) or default):
            file = path(text.strip('"'))
            # ssh prints the list without quotes, so a blank may be part of a name, or come before a relative one.
            is_list = not os.path.exists(file) and any(map(os.path.isfile, file.split()))
            files += file.split() if is_list else [file]
        return tuple(files)

    user_files = paths("userknownhostsfile", "~/.ssh/known_hosts ~/.ssh/known_hosts2")
    # For its default, ssh ignores $HOME. A job with a home of its own has its keys there.
    if user_files == (_file_of_ssh("known_hosts"), _file_of_ssh("known_hosts2")):
        user_files = tuple(dict.fromkeys((path("~/.ssh/known_hosts"), *user_files)))

    identities = options.get("identityfile", [])
    named = [] if set(identities) >= _DEFAULT_KEYS else [path(key) for key in identities]
    agent = options.get("identityagent", ["SSH_AUTH_SOCK"])[0]
    return Login(
        name=name,
        hostname=hostname,
        user=user or None,
        port=port,
        keys=tuple(key for key in dict.fromkeys([ssh.key, *named]) if key and os.path.isfile(key)),
        only_keys=one("identitiesonly") == "yes",
        certificate=path(one("certificatefile")),
        agent=None if agent == "SSH_AUTH_SOCK" else path(one("identityagent")),
        known_hosts=(ssh.known_hosts,) if ssh.known_hosts else user_files,
        system_known_hosts=paths("globalknownhostsfile", f"{SYSTEM}/ssh_known_hosts {SYSTEM}/ssh_known_hosts2"),
        key_alias=one("hostkeyalias"),
        accepts_new=one("stricthostkeychecking") in ("accept-new", "false", "no", "off"),
        proxy_jump=expanded(one("proxyjump")),
        proxy_command=expanded(one("proxycommand")),
        seconds=int(one("connecttimeout")) or None if one("connecttimeout").isdigit() else None,
    )


def _options(name: str, ssh: Ssh, parse: Callable[[str, str], Options]) -> Options:
    file = ssh.config or os.path.expanduser("~/.ssh/config")
    exists = os.path.exists(file)
    if ssh.config and (reason := denial(file)):
        raise PermissionError(f"the ssh configuration can't be read: {reason}")
    if ssh.config and not exists:
        raise FileNotFoundError(f"no ssh configuration {file}")
    if not exists and not _system_matters():
        return {}
    words = ["ssh", "-G"]
    words += ["-F", file] if exists and file != _file_of_ssh("config") else []
    words += ["-l", ssh.user] if ssh.user else []
    words += ["-p", str(ssh.port)] if ssh.port else []
    try:
        done = subprocess.run(
            [*words, "--", name], stdin=subprocess.DEVNULL, capture_output=True, timeout=SSH_SECONDS, check=True
        )
    except OSError, subprocess.SubprocessError:
        return parse(file, name) if exists else {}
    options: dict[str, list[str]] = {}
    for line in os.fsdecode(done.stdout).splitlines():
        option, _, value = line.partition(" ")
        options.setdefault(option, []).append(value)
    return options


def lines_of(file: Path, parents: tuple[Path, ...] = ()) -> Iterator[str]:
    """The lines of a configuration, for a parser that knows neither `Include` nor a comment after a value."""
    if file in parents:
        raise ValueError(f"{file} includes itself")
    for text in read_configuration(file).decode().splitlines():
        line = re.sub(r"""("[^"]*"|'[^']*')|\s#.*""", r"\1", text).strip()
        include = re.fullmatch(r"include[\s=]+(.*)", line, re.IGNORECASE)
        if include is None:
            yield line
            continue
        for pattern in shlex.split(include[1]):
            for name in sorted(glob.glob(os.path.expanduser(pattern), root_dir=file.parent)):
                if (included := file.parent / name).is_file():
                    yield from lines_of(included, (*parents, file))


def _file_of_ssh(name: str) -> str:
    """The user's file that ssh reads by itself. Unlike pyinfra, it ignores $HOME."""
    with suppress(KeyError):
        return f"{pwd.getpwuid(os.getuid()).pw_dir}/.ssh/{name}"
    return ""


def _system_matters() -> bool:
    """Whether the system's configuration can change a login. Usually not, which saves a process for each host."""
    return any(_RELEVANT.search(_text(file)) for file in (SYSTEM / "ssh_config", *SYSTEM.glob("ssh_config.d/*")))


def _text(file: Path | str) -> str:
    try:
        return read_configuration(file).decode(errors="replace")
    except OSError:
        return ""


def proxy_command(login: Login, config: str | None) -> str:
    """The `ProxyCommand` that the ssh program would use for the login; empty for none."""
    if not login.proxy_jump:
        return login.proxy_command.replace("%", "%%")
    earlier, _, last = login.proxy_jump.rpartition(",")
    words = ["ssh", *(["-F", config] if config else []), *(["-J", earlier] if earlier else [])]
    return shlex.join([*words, "-W", "[%h]:%p", f"ssh://{last.removeprefix('ssh://')}"])
