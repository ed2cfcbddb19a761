"""The log files and sockets that `settings` names, and the script that prepares them before each start.

A deploy alone is not enough: a reboot empties /run, and a package's upgrade resets the owner of its directories.
"""

from __future__ import annotations

import shlex
from importlib.resources import files

from shardwright.platforms.hosts.blueprint.model import File, NamedPath
from shardwright.platforms.hosts.blueprint.template_values import HostValues
from shardwright.spec.model import NO_LOG


def named_paths(site: HostValues) -> tuple[NamedPath, ...]:
    """Those of all servers of the host."""
    paths = []
    for port in site.host.ports:
        for setting in ("logfile", "unixsocket"):
            path = site.spec.path_setting(setting, port)
            if path not in ("", NO_LOG):
                paths.append(NamedPath(port, setting, path))
    return tuple(paths)


def script_path(site: HostValues) -> str:
    """Where the script is, if there is one. Root runs it, so it is not below `paths`, which other users may control."""
    return f"/etc/shardwright-{site.spec.name}-paths.sh" if site.user else str(site.paths.programs / "paths.sh")


def script_files(site: HostValues) -> tuple[File, ...]:
    """The script, which takes a port; nothing if `settings` names no path."""
    calls = []
    for named in named_paths(site):
        call = shlex.join(("provide_path", site.user, named.setting, named.path))
        calls.append(f'[ "$1" != {named.port} ] || {call}')
    if not calls:
        return ()
    title = f"# Written by shardwright, for cluster {site.spec.name}: change cluster.yml, then deploy."
    scripts = files("shardwright.platforms.hosts") / "scripts"
    library = [(scripts / name).read_text(encoding="utf-8") for name in ("other_users.sh", "named_paths.sh")]
    root = "root" if site.user else ""
    return (File(script_path(site), "\n".join((title, *library, *calls, "")), root, root, "0644"),)
