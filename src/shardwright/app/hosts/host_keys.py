"""The user's known_hosts, for a front end that makes its own logins. It imports paramiko, which is slow."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace

from shardwright.adapters import known_hosts, ssh_login
from shardwright.adapters.host_keys import HostKeys as HostKeys
from shardwright.adapters.run_metadata import in_ci as in_ci
from shardwright.spec.model import Ssh


def keys_of(name: str, ssh: Ssh, *, hostname: str, files: tuple[str, ...], saved_as: str) -> HostKeys:
    """What ssh knows about a host. The front end may read the configuration differently, so its view counts too.

    Args:
        name: the host or its alias.
        ssh: what would be options on the command line of ssh.
        hostname: what the front end connects to.
        files: the known_hosts files that it would read. New keys go to the first.
        saved_as: the name that it would look up there.

    Raises:
        OSError: the ssh configuration can't be read.
    """
    login = ssh_login.login_to(name, ssh)
    all_files = tuple(dict.fromkeys((*files, *login.known_hosts)))
    return HostKeys(replace(login, hostname=hostname, port=ssh.port or login.port, known_hosts=all_files), saved_as)


def take_back_key(file: str, names: Iterable[str], key: bytes) -> None:
    """Remove the line that the front end has appended for this key, under the first of `names` that has one.

    Raises:
        OSError: the file can't be written.
    """
    for name in names:
        if known_hosts.take_back(file, known_hosts.line_for(name, key)):
            return
