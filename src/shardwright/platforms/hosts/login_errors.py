"""Says why an ssh login failed, from the words of ssh, paramiko, pyinfra or Ansible."""

from __future__ import annotations

import re
import shlex

from shardwright.errors import ObservationError
from shardwright.model.host_key import KeyFault, KeyRejected
from shardwright.platforms.hosts.script_errors import host_error
from shardwright.spec.local_files.file_access import ACCESS_HINT, denial
from shardwright.spec.local_files.ssh_key import has_passphrase
from shardwright.spec.model import HostSpec

_CHANGED = re.compile(r"HOST IDENTIFICATION HAS CHANGED|Host key for server \S+ does not match")
_UNKNOWN = re.compile(r"No host key for (\S+)|Host key verification failed|not found in known_hosts")
_REFUSED = re.compile(r"Permission denied \(|[Aa]uthentication|key file is encrypted")
_MISREAD = re.compile(r"not a valid \w+ private key file|encountered \w+ key, expected \w+ key|Invalid key")
"""paramiko reports its last try, which may be to read a refused key as one of another type."""
_JUMP = re.compile(r"jump host (\S+): ")
_REVOKED_HINT = (
    "the key may be stolen: find out which machine answers there, and give the host a new key or certificate"
)
LOGIN_FIELDS = "ssh.user and ssh.key in cluster.yml"
_SHOWN = 400
"""Characters at the end of the words that an error quotes."""


def login_error(host: HostSpec, words: str, *, login: str = LOGIN_FIELDS) -> ObservationError:
    """The error for a host that can't be reached, has the wrong host key, or refuses the login.

    Args:
        host: the host.
        words: the message of the ssh client.
        login: where the user has named the ssh user and key.
    """
    words = _MISREAD.sub("Authentication failed.", words)
    said, key = quoted(words), host.ssh.key
    jump = _JUMP.search(words)
    if _CHANGED.search(words):
        return _changed_key(host, jump=jump[1] if jump else "")
    if "REVOKED HOST KEY" in words:
        text = f"an ssh host key on the way to it is @revoked in {_known_hosts(host)}{_or_configured(host)}"
        return host_error("host-key-unknown", host, text, hint=_REVOKED_HINT)
    # If the client has failed on a file of this machine, the usual hints about the host would mislead.
    for file in (host.ssh.config, host.ssh.known_hosts, key):
        if file and file in words and (reason := denial(file)):
            return host_error("host-unreachable", host, f"the login needs {reason}", hint=ACCESS_HINT)
    if unknown := _UNKNOWN.search(words):
        known_hosts = _known_hosts(host)
        whose = f"its jump host {jump[1]}" if jump else unknown[1] or "it"
        return host_error(
            "host-key-unknown",
            host,
            f"no ssh host key for {whose} in {known_hosts}{_or_configured(host)}",
            hint=_new_key_hint(known_hosts),
        )
    if not _REFUSED.search(words):
        hint = "check that the host is up and that ssh reaches it from here; then run again"
        return host_error("host-unreachable", host, said, hint=hint)
    if "Too many authentication failures" in words:
        text = f"the host has ended the login before all keys of your ssh agent were tried ({said})"
        hint = f"name the right key, so that it is tried first: see {login}. To list the agent's keys:  ssh-add -l"
        return host_error("ssh-refused", host, text, hint=hint)
    check = f"check {login}, and the user's authorized_keys on the host"
    if key and has_passphrase(key):
        return host_error(
            "ssh-refused",
            host,
            f"{key} has a passphrase, and the login failed ({said})",
            hint=f"ssh-add {key}, then run again; in CI, use a key without a passphrase. If the agent has the key: {check}",
        )
    return host_error("ssh-refused", host, said, hint=check)


def failed_login(host: HostSpec, error: BaseException) -> ObservationError:
    """`login_error` for an exception of paramiko or pyinfra."""
    cause: BaseException | None = error
    while cause is not None:
        if isinstance(cause, KeyRejected):
            return _rejected_key(host, cause)
        cause = cause.__cause__ if cause.__suppress_context__ else cause.__context__
    return login_error(host, str(error))


def _rejected_key(host: HostSpec, error: KeyRejected) -> ObservationError:
    text = f"its jump host {error.jump}: {error}" if error.jump else str(error)
    if error.fault is KeyFault.CHANGED:
        return host_error("host-key-changed", host, text, hint=_changed_key_hint(error.name, error.file))
    if error.fault is KeyFault.REVOKED:
        return host_error("host-key-unknown", host, text, hint=_REVOKED_HINT)
    if reason := denial(error.file):
        return host_error("host-key-unknown", host, f"{text}; the login needs {reason}", hint=ACCESS_HINT)
    hint = _new_key_hint(error.file)
    if error.fault is KeyFault.UNCERTIFIED:
        hint = "give it a valid certificate, or connect by a name that its certificate has; or " + hint
    return host_error("host-key-unknown", host, text, hint=hint)


def _ssh_name(host: HostSpec) -> str:
    """The name under which known_hosts has the host, unless the ssh configuration gives it another one."""
    name = host.connect or host.address
    return f"[{name}]:{host.ssh.port}" if host.ssh.port not in (None, 0, 22) else name


def _changed_key_hint(name: str, known_hosts: str) -> str:
    file = known_hosts if known_hosts.startswith("~/.ssh/") else shlex.quote(known_hosts)
    return (
        "another machine may pretend to be this host, so first compare the fingerprint on its console. If it was "
        "reinstalled, remove its old key; the next run says how to add the new one:  "
        f"ssh-keygen -f {file} -R {shlex.quote(name)}"
    )


def _new_key_hint(known_hosts: str) -> str:
    return (
        f"get its key from a trusted place, or: ssh-keyscan HOST >> {known_hosts}, after comparing fingerprints. For CI, "
        "do that outside the job, and let the job copy these lines from a secret:  shardwright explain ci"
    )


def quoted(words: str) -> str:
    """The end of an ssh client's message, on one line."""
    return " ".join(words.split())[-_SHOWN:]


def _changed_key(host: HostSpec, *, jump: str) -> ObservationError:
    whose = f"the ssh host key of its jump host {jump}" if jump else "its ssh host key"
    return host_error(
        "host-key-changed",
        host,
        f"{whose} is not the one in {_known_hosts(host)}{_or_configured(host)}",
        hint=_changed_key_hint(jump or _ssh_name(host), _known_hosts(host)),
    )


def _or_configured(host: HostSpec) -> str:
    return "" if host.ssh.known_hosts else ", or in the UserKnownHostsFile of your ssh configuration"


def _known_hosts(host: HostSpec) -> str:
    return host.ssh.known_hosts or "~/.ssh/known_hosts"
