"""Checks who may connect to the servers. This is the only module that reads passwords.

Reads environment variables, files of this machine, the output of commands, and Kubernetes Secrets. Messages contain the
length of a password, never the password. A password is required unless all addresses are loopback or the spec says
`open: true`.
"""

from __future__ import annotations

import hashlib
import ipaddress
import os
import re
import shlex
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path as FilePath

from shardwright.engines import Role, check_password
from shardwright.model.auth_state import DEFAULT
from shardwright.model.input_limits import PASSWORD_FILE_BYTES
from shardwright.model.secret import Secret
from shardwright.spec.checks.draft import Draft
from shardwright.spec.checks.hosts import ssh_of
from shardwright.spec.checks.listeners import listeners_of
from shardwright.spec.local_files import password_command
from shardwright.spec.local_files.file_access import absence, is_readable_file
from shardwright.spec.local_files.regular_files import decoded, read_regular
from shardwright.spec.local_files.ssh_key import key_fault
from shardwright.spec.model import Ssh
from shardwright.spec.schema.document import EngineSection, KubernetesSection, SshSection
from shardwright.spec.schema.security import PasswordSection, SecuritySection, TlsSection, UserSection
from shardwright.spec.text.yaml_lines import Path, path_text

FIELDS = ("password", "previous", "retired")
_PLACE = "password-placeholder"
GIT_SECONDS = 5.0
UNREAD = "unread-password"
"""Placeholder for a password that is not read."""


def check(draft: Draft, env: Mapping[str, str] | None) -> dict[str, Secret]:
    """Adds every problem with security to `draft`, and returns the usable passwords by field.

    Args:
        draft: draft of the spec.
        env: environment variables that may contain passwords; None: no password is read, and `UNREAD` replaces each.
            Such a spec is not deployed, so its bundle need not exist either.
    """
    if env is not None:
        _bundle(draft)
    elif draft.offline:
        draft.unchecked += _left_out(draft)
    _ssh_files(draft)
    _read_sudo_passwords(draft, env)
    section = draft.get("security", SecuritySection)
    if section is None:
        return {}
    _whether(draft, section)
    _closable(draft, section)
    return passwords(draft, section, ("security",), env)


def _left_out(draft: Draft) -> Iterator[str]:
    """What the spec names, but an offline check does not read."""
    section = draft.get("security", SecuritySection)
    has_sudo_password = any(is_given(ssh.sudo_password) for _, ssh in _ssh_sections(draft))
    if (section and is_given(section.password)) or draft.sections.get("users") or has_sudo_password:
        yield "the passwords"
    if draft.get("tls", TlsSection):
        yield "the certificates and their keys"
    if any(ssh.key or ssh.known_hosts for _, ssh in _ssh_sections(draft)):
        yield "the files for ssh"
    engine, pods = draft.get("engine", EngineSection), draft.get("kubernetes", KubernetesSection)
    if (engine and engine.bundle) or (pods and pods.bundles):
        yield "the bundles"


def passwords(
    draft: Draft, section: SecuritySection | UserSection, at: Path, env: Mapping[str, str] | None
) -> dict[str, Secret]:
    """Reads and checks the passwords of one user; returns them by field. `env` works as in `check`."""
    if env is None:
        return {name: Secret(UNREAD) for name in FIELDS if is_given(getattr(section, name))}
    found: dict[str, Secret] = {}
    for name in FIELDS:
        password = read_password(draft, getattr(section, name), (*at, name), env)
        if password is None:
            continue
        same = next((other for other, secret in found.items() if secret == password), None)
        if same is not None:
            there = f"the same password as in {path_text((*at, same))}"
            draft.refuse("password-same", (*at, name), there, "another one", "remove one of the two lines")
        found[name] = password
    alone = next((n for n in FIELDS[1:] if is_given(getattr(section, n)) and not is_given(section.password)), None)
    if alone is not None:
        hint = "add security.password: a cluster with a password can't go back to none"
        wanted = path_text((*at, "password"))
        draft.refuse("password-previous-alone", (*at, alone), "no password beside it", wanted, hint)
    return found


def read_password(draft: Draft, source: PasswordSection, at: Path, env: Mapping[str, str] | None) -> Secret | None:
    """Reads and checks one password; None if it is not given or can't be read. `env` works as in `check`."""
    if not is_given(source):
        return None
    if env is None:
        return Secret(UNREAD)
    text = _read_required(draft, source, at, env)
    if text is None:
        return None
    _judge(draft, at, text)
    return Secret(text)


def read_hashes(draft: Draft, source: PasswordSection, at: Path, env: Mapping[str, str] | None) -> tuple[Secret, ...]:
    """Reads the SHA-256 of passwords, from one line with blanks between them. `env` works as in `check`."""
    if not is_given(source):
        return ()
    text = hashlib.sha256(UNREAD.encode()).hexdigest() if env is None else _read_required(draft, source, at, env)
    if text is None:
        return ()
    hashes = [word.removeprefix("#").lower() for word in text.split()]
    if not hashes or not all(re.fullmatch(r"[0-9a-f]{64}", one) for one in hashes):
        found, wanted = f"text of {len(text)} characters, not shown", "hashes of 64 hex digits, as ACL LIST shows them"
        draft.refuse("user-hashes-malformed", at, found, wanted, "for a password itself, use the field password")
    return tuple(map(Secret, hashes))


def is_given(source: PasswordSection) -> bool:
    """Whether the file gives a source for this password."""
    return bool(source.env or source.file or source.secret or source.command)


def _judge(draft: Draft, at: Path, text: str) -> None:
    """Old passwords may be weak. They only have to be valid for the servers."""
    old = at[-1] in FIELDS[1:]
    for problem in check_password(text):
        if problem.code == "password-short" and old:
            continue
        add = draft.warn if problem.code == "password-short" or (problem.code == _PLACE and old) else draft.refuse
        add(problem.code, at, problem.found, problem.wanted, problem.hint)
    # A running cluster may have this very password, so it stays as it is.
    if not old and (stray := _stray_characters(text)):
        hint = (
            "they count as part of the password. If that is a mistake, remove them before the first deploy; "
            "later, change the password, and give this one as previous"
        )
        draft.warn("password-stray-characters", at, stray, "only the password", hint)


def _stray_characters(text: str) -> str:
    """Describes what an editor or a shell has probably added to the password; empty if there is nothing."""
    if text[-1:].isspace():
        return "blanks at the end of the password"
    if text[:1].isspace():
        return "blanks at the start of the password"
    if not text.isprintable():
        return "invisible characters in the password"
    if len(text) > 1 and text[0] + text[-1] in ('""', "''", "\u201c\u201d", "\u2018\u2019"):
        return "quotes around the password"
    if re.match(r"(export )?\w{0,40}pass(word)?(=|: )|requirepass ", text, re.IGNORECASE):
        return "a name before the password, as in a file of settings"
    return ""


def _whether(draft: Draft, section: SecuritySection) -> None:
    """Checks whether a password is required."""
    users = draft.sections.get("users") or {}  # `checks.users` checks these
    given = is_given(section.password) or bool(users)
    loopback = bool(draft.hosts) and all(ipaddress.ip_address(h.address).is_loopback for _, h in draft.hosts)
    loopback = loopback and not listeners_of(draft).beyond_loopback
    if is_given(section.password) and section.open:
        draft.refuse("password-and-open", ("security", "open"), "a password and open: true", "one of them")
    elif users and section.open and (hint := _open_with_users(users)):
        draft.refuse("password-and-open", ("security", "open"), "users and open: true", "one of them", hint)
    elif section.open and not loopback:
        hint = (
            "anyone who reaches the ports can read and change all data; make sure that a firewall admits only your "
            "clients"
        )
        draft.warn("security-open", ("security", "open"), "no password", "a password", hint)
    elif not given and not loopback and (draft.hosts_complete or draft.on_kubernetes):
        hint = (
            "add  security: {password: {env: SHARDWRIGHT_PASSWORD}}  or, on a closed network,  security: {open: true}"
        )
        draft.refuse(
            "password-missing", ("security",), "no password, and addresses beyond loopback", "a password", hint
        )


def _closable(draft: Draft, section: SecuritySection) -> None:
    """A rebuild keeps clients out by a password. Its lack must not show only on the day of a reinstall."""
    if draft.sections.get("restore") is None or draft.on_kubernetes:
        return
    if section.open or not (is_given(section.password) or draft.sections.get("users")):
        wanted = "a password, so that clients stay out until all data is back"
        hint = "add  security: {password: {env: SHARDWRIGHT_PASSWORD}}  without open, or remove restore"
        draft.refuse(
            "restore-needs-password", ("restore",), "servers that are open to everyone", wanted, hint, key=True
        )


def _open_with_users(users: Mapping[str, UserSection]) -> str:
    """What to do if `default` can't stay open beside these users; empty if it can."""
    if DEFAULT in users and users[DEFAULT].role == Role.NONE:
        return "remove open: the user default is switched off"
    if not any(user.role == Role.OPERATOR and is_given(user.password) for user in users.values()):
        return (
            "to keep the user default open, add a user with role operator and a password; "
            'or, only to disable commands, write  settings: {rename-command: [FLUSHALL ""]}  in place of users'
        )
    return ""


def ssh_login(draft: Draft, section: SshSection) -> Ssh:
    """The section `ssh` as a value, with absolute paths on this machine."""
    paths = section.key, section.known_hosts, section.config
    key, known_hosts, config = (str(local_path(draft, path)) if path else None for path in paths)
    return Ssh(
        user=section.user or None,
        port=section.port if "port" in section.model_fields_set else None,
        key=key,
        known_hosts=known_hosts,
        strict_host_key=section.strict_host_key,
        sudo=section.sudo,
        jump=section.jump or None,
        sudo_password=draft.sudo_passwords.get(section.sudo_password.model_dump_json()),
        config=config,
    )


def _read_sudo_passwords(draft: Draft, env: Mapping[str, str] | None) -> None:
    """Reads each source once. The rules for the passwords of servers do not apply: this one exists already."""
    for at, section in _ssh_sections(draft):
        source, place = section.sudo_password, (*at, "sudo_password")
        if not is_given(source) or source.model_dump_json() in draft.sudo_passwords:
            continue
        text = UNREAD if env is None else _read(draft, source, place, env)
        if text and re.search(r"[\0\r\n]", text):
            draft.refuse("password-control-character", place, "a line break or NUL in the password", "one line")
        draft.sudo_passwords[source.model_dump_json()] = Secret(text) if text else None


def _ssh_sections(draft: Draft) -> Iterator[tuple[Path, SshSection]]:
    if common := draft.get("ssh", SshSection):
        yield ("ssh",), common
    for index, host in draft.hosts:
        yield ("hosts", index, "ssh"), host.ssh
    if pods := draft.get("kubernetes", KubernetesSection):
        yield ("kubernetes", "ssh"), pods.ssh
        for index, node in enumerate(pods.nodes):
            yield ("kubernetes", "nodes", index, "ssh"), node.ssh
        if pods.storage.nfs and pods.storage.nfs.ssh:
            yield ("kubernetes", "storage", "nfs", "ssh"), pods.storage.nfs.ssh


def local_path(draft: Draft, text: str) -> FilePath:
    """A path on this machine. `~` is the user's home; relative paths start at the directory of `cluster.yml`."""
    return FilePath(os.path.normpath(draft.directory / os.path.expanduser(text)))


def ask_for(variable: str) -> str:
    """The shell command that reads a variable from the keyboard, neither echoed nor kept in the shell's history."""
    return f"read -rs {variable} && export {variable}"


def _read_required(draft: Draft, source: PasswordSection, at: Path, env: Mapping[str, str]) -> str | None:
    """Like `_read`, but it refuses an empty variable. That is what a CI job gets for a secret that it lacks."""
    if source.env and env.get(source.env) == "":
        hint = f"in CI, store the secret for this job's environment; in a shell:  {ask_for(source.env)}  and type it"
        draft.refuse("password-empty", at, f"the variable {source.env} is empty", "the password in it", hint)
        return None
    return _read(draft, source, at, env)


def _read(draft: Draft, source: PasswordSection, at: Path, env: Mapping[str, str]) -> str | None:
    if name := source.env:
        if name not in env:
            known = re.fullmatch(r"[A-Z][A-Z0-9_]*", name) is not None  # otherwise, it may be the password itself
            hint = f"{ask_for(name if known else 'NAME')}  and type it; in a pipeline, make it a secret"
            found = f"no variable {name}" if known else f"no variable of that name ({len(name)} characters)"
            draft.refuse("password-env-missing", at, found, "the password in it", hint)
        return env.get(name)
    if source.secret:
        return _read_secret(draft, source.secret, (*at, "secret"))
    if source.command:
        return _read_command(draft, source.command, (*at, "command"), env)
    return _read_file(draft, source.file, (*at, "file"))


def _read_command(draft: Draft, command: Sequence[str], at: Path, env: Mapping[str, str]) -> str | None:
    """The line that the command prints. It does not run while the file has other mistakes."""
    if draft.problems:
        return None
    output = password_command.output_of(command, draft.directory, env)
    if isinstance(output, password_command.Failure):
        draft.refuse("password-command", at, output.found, "exit code 0, and the password on stdout", output.hint)
        return None
    return _line(draft, output, at, f"the output of {command[0]}")


def _read_secret(draft: Draft, source: str, at: Path) -> str | None:
    """The value at `source`, which is NAME/KEY. Kubernetes is not asked while the file has other mistakes."""
    name, _, key = source.partition("/")
    cluster = draft.sections.get("name")
    if not draft.on_kubernetes:
        draft.refuse(
            "platform-unlike", at, "platform: hosts", "platform: kubernetes", "use env, file or command", key=True
        )
    elif name in (f"{cluster}-tls", f"{cluster}.servers") or (name == cluster and _is_ours(draft, name)):
        hint = "give your Secret another name: a deploy writes this one, and a removal deletes it"
        draft.refuse("password-secret", at, f"the cluster's own Secret, {name}", "another Secret", hint)
    elif draft.read_secret is not None:
        fields = draft.read_secret(name)
        if key in fields:
            return _secret_line(draft, fields[key], at, source)
        found = f"a Secret with the keys {', '.join(sorted(fields))}" if fields else "no such Secret, or an empty one"
        hint = "create it in the namespace of the cluster; to list the Secrets there:  kubectl -n NAMESPACE get secrets"
        draft.refuse("password-secret", at, found, "a Secret with that key", hint)
    elif not draft.problems:
        draft.refuse("password-secret", at, "a Secret", "env, file or command: this command does not read Secrets")
    return None


def _is_ours(draft: Draft, secret: str) -> bool:
    return draft.read_secret is not None and "server.conf" in draft.read_secret(secret)


def uses_secret(draft: Draft, name: str) -> bool:
    """Whether the file names this Kubernetes Secret."""
    owners = (draft.get("security", SecuritySection), *(draft.sections.get("users") or {}).values())
    sources = [getattr(owner, field).secret for owner in owners if owner is not None for field in FIELDS]
    if tls := draft.get("tls", TlsSection):
        sources += (tls.secret, tls.ca_password.secret)
    return any(source.partition("/")[0] == name for source in sources)


def _secret_line(draft: Draft, raw: bytes, at: Path, source: str) -> str | None:
    """Like `_line`. But Kubernetes gives applications each byte of a Secret, so what is left out here matters."""
    line = _line(draft, raw, at, f"Secret {source.partition('/')[0]}")
    if line and line.encode() != raw and at[0] != "tls" and at[-2] == "password":
        extra = "a line break" if b"\n" in raw or b"\r" in raw else "a byte order mark"
        found = f"Secret {source} has {extra} that the servers' password lacks, so clients that send it are refused"
        hint = "write the Secret again with only the password; echo and most editors add a line break"
        draft.warn("password-stray-characters", at, found, "only the password", hint)
    return line


def _read_file(draft: Draft, text: str, at: Path) -> str | None:
    """The only line of the file. Files that others can read are rejected."""
    where = local_path(draft, text)
    try:
        raw, mode = read_regular(where, PASSWORD_FILE_BYTES)
    except OSError as error:
        shown = where if "/" in text else f"{where.parent}, that name"  # a bare word may be the password itself
        draft.refuse("password-file", at, f"{shown}: {error.strerror}", "a file with one line")
        return None
    if mode & 0o077:
        found = f"{where} has mode {mode:04o}"
        draft.refuse("password-file-mode", at, found, "a file that only its owner can read", f"chmod 600 {where}")
    if _is_tracked(where):
        hint = f"git rm --cached {where}, add it to .gitignore, and change the password: it stays in the history"
        draft.warn("password-file-tracked", at, f"{where} is tracked by git", "a file that is in no repository", hint)
    return _line(draft, raw, at, str(where))


def _line(draft: Draft, raw: bytes, at: Path, where: str) -> str | None:
    """The password in `raw`; None if it is not one line of text."""
    try:
        line = password_line(raw)
    except UnicodeDecodeError:
        draft.refuse("password-not-utf8", at, f"{where}: not UTF-8", "text in UTF-8")
        return None
    if breaks := line.count("\n"):
        hint = "leave only the password there, without comments or other fields"
        draft.refuse("password-control-character", at, f"{where} has {breaks + 1} lines of text", "one line", hint)
        return None
    return line


def password_line(raw: bytes) -> str:
    """The text of a password, without line ends and empty lines. Blanks on its line are part of it.

    Raises:
        UnicodeDecodeError: `raw` is not text.
    """
    return "\n".join(line for line in re.split(r"[\r\n]", decoded(raw)) if line.strip())


def _is_tracked(path: FilePath) -> bool:
    """Whether git tracks the file; False without git or a repository, or if git takes too long."""
    words = ["git", "-C", str(path.parent), "ls-files", "--error-unmatch", "--", path.name]
    try:
        done = subprocess.run(words, stdin=subprocess.DEVNULL, capture_output=True, timeout=GIT_SECONDS, check=False)
    except OSError, subprocess.TimeoutExpired:
        return False
    return done.returncode == 0


def _bundle(draft: Draft) -> None:
    engine = draft.get("engine", EngineSection)
    if engine is not None and engine.bundle and not os.path.isfile(path := local_path(draft, engine.bundle)):
        hint = f"correct the path, or build it: shardwright bundle build --output {shlex.quote(str(path))}"
        hint += " --product redis" if engine.product == "redis" else ""
        found, hint = absence(path, hint)
        draft.refuse("bundle-missing", ("engine", "bundle"), found, "a bundle", hint)


def _ssh_files(draft: Draft) -> None:
    """Missing or unreadable ssh files only cause a warning: an agent may have the key."""
    told: set[tuple[str, str]] = set()
    for index, host in draft.hosts:
        if host.connect == "@local":
            continue
        ssh = ssh_of(draft, host)
        for name in ("key", "known_hosts"):
            text = getattr(ssh, name)
            if not text or draft.offline or (name, text) in told:
                continue
            told.add((name, text))
            path = local_path(draft, text)
            if name == "key":
                fault = key_fault(path)
            else:
                fault = None if is_readable_file(path) else absence(path, "")
            if fault is None:
                continue
            at: Path = ("hosts", index, "ssh", name) if name in host.ssh.model_fields_set else ("ssh", name)
            found, hint = fault
            draft.warn(f"ssh-{name.replace('_', '-')}-missing", at, found, "a file", hint)
        if not ssh.strict_host_key and ("strict", "") not in told:
            told.add(("strict", ""))
            hint = "another machine could pretend to be a host, and receive the password"
            draft.warn("ssh-host-key-not-checked", ("ssh", "strict_host_key"), "false", "true, with known_hosts", hint)
