"""Checks the settings that name a file of each server: `logfile` and `unixsocket`. Pure.

Whether the servers can write there is for each host to say.
"""

from __future__ import annotations

import re
from pathlib import PurePosixPath

from shardwright.spec.checks.draft import Draft
from shardwright.spec.checks.hosts import ports_of
from shardwright.spec.checks.storage import paths_of
from shardwright.spec.model import NO_LOG, PORT, STANDARD_OUTPUT

_PLAIN = re.compile(r"[A-Za-z0-9._/@+~-]+")
_SYSTEM = re.compile(r"/(bin|boot|dev(?!/shm/)|etc|lib|lib64|proc|sbin|sys|usr(?!/local/))/|/[^/]*$")
_EXAMPLES = {"logfile": f"/var/log/redis/{PORT}.log", "unixsocket": f"/run/redis/{PORT}.sock"}


def check(draft: Draft) -> None:
    """Adds every problem and warning about these settings to `draft`."""
    settings: dict[str, str] = draft.sections.get("settings") or {}
    has_syslog = any((name.lower(), value.lower()) == ("syslog-enabled", "yes") for name, value in settings.items())
    for name, value in settings.items():
        is_log, at = name.lower() == "logfile", ("settings", name)
        if name.lower() not in _EXAMPLES or not value or (is_log and value in STANDARD_OUTPUT):
            continue
        if draft.on_kubernetes:
            if is_log:
                hint = "remove it: nothing rotates a file in a pod, and kubectl logs would not show why a server ends"
                draft.refuse("setting-value", at, value, "no logfile in a pod", hint)
        elif is_log and value == NO_LOG:
            if not has_syslog:
                hint = "no error can then say why a server has ended; remove it, or add  syslog-enabled: yes"
                draft.warn("log-discarded", at, f"{NO_LOG}, without syslog", "a log", hint)
        else:
            _check_path(draft, name, value)


def _check_path(draft: Draft, name: str, value: str) -> None:
    at, path = ("settings", name), PurePosixPath(value)
    example = f"write a path such as {_EXAMPLES[name.lower()]}"
    paths = paths_of(draft)
    own_directories = [root / str(draft.sections.get("name")) for root in (paths.data, paths.config)]
    is_socket = name.lower() == "unixsocket"
    crowded_hosts = [host.name for _, host in draft.hosts if len(ports_of(draft, host)) > 1]
    if not _PLAIN.fullmatch(value.replace(PORT, "0")):
        draft.refuse("path-malformed", at, value, f"letters, digits, {PORT} and . _ / @ + ~ - only", example)
    elif not path.is_absolute():
        wanted = "an absolute path: this one is in the data directory, which is only for data"
        draft.refuse("path-not-absolute", at, value, wanted, example)
    elif {"", ".", ".."} & set(value.split("/")[1:]):
        draft.refuse("path-malformed", at, value, "the path of a file, without //, . and ..", example)
    elif _SYSTEM.match(value):
        draft.refuse("path-system", at, value, "a directory in which the servers may write", example)
    elif any(map(path.is_relative_to, own_directories)):
        wanted = "a path outside the servers' data and configuration, which it could overwrite"
        draft.refuse("path-nested", at, value, wanted, example)
    elif is_socket and draft.sections.get("user") and path.parent in (paths.data, paths.config, paths.prefix):
        # Root creates a log file there, but a server must create its socket itself.
        wanted = f"a directory that is not one of paths: only root may write in {path.parent}"
        draft.refuse("path-nested", at, value, wanted, f"name another directory under paths, or {example}")
    elif crowded_hosts and PORT not in value:
        found = f"{value} for all servers of {crowded_hosts[0]}"
        hint = f'write "{path.with_stem(f"{path.stem}-{PORT}")}": {PORT} stands for the port of each server'
        draft.refuse("path-shared", at, found, "a path of its own for each server", hint)
