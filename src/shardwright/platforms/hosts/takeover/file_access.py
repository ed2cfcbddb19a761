"""Who could no longer use the Unix socket or the log of an old server after its takeover. Pure.

Their modes and groups may come from the old service, so the server's settings don't show them. A socket needs consent
only if an account loses it. Any other change gets a warning.
"""

from __future__ import annotations

from collections.abc import Iterator
from stat import S_IRGRP, S_IROTH, S_ISGID, S_IWGRP, S_IWOTH, S_IXOTH

from shardwright.model.hazard_kind import HazardKind
from shardwright.model.plan import Hazard
from shardwright.model.wording import listed
from shardwright.platforms.hosts.blueprint.model import Blueprint, Instance
from shardwright.platforms.hosts.state.confined_clients import denial_text
from shardwright.platforms.hosts.state.model import HostState, NamedPathState, OldSocket, PathState
from shardwright.spec.model import ClusterSpec

_DEFAULT_MODE = 0o700
"""What the umask of our services leaves."""
_NO_APPLICATIONS = ("root", "redis", "valkey")


def socket_hazards(spec: ClusterSpec, server: Instance, blueprint: Blueprint, state: HostState) -> Iterator[Hazard]:
    """A hazard if accounts or confined programs that can connect to the old socket could not connect to ours."""
    if old := dict(state.old_sockets).get(server.socket):
        new = _new_socket(spec, old, _directory(server, state), blueprint, state)
        if users := _locked_out(old, new):
            text = f"{_change(server, old, new)}, which locks out {listed(users)}; {_remedy(old.file, new)}"
            yield Hazard(HazardKind.LOCKS_OUT_CLIENTS, server.name, text)
    if denials := [denial for denial in state.socket_denials if denial.is_loss and denial.path == server.socket]:
        yield Hazard(HazardKind.LOCKS_OUT_CLIENTS, server.socket, f"after the takeover, {denial_text(denials)}")


def access_warnings(spec: ClusterSpec, server: Instance, blueprint: Blueprint, state: HostState) -> Iterator[str]:
    """Each change of who can use the server's socket or read its log, in words."""
    if old := dict(state.old_sockets).get(server.socket):
        directory = _directory(server, state)
        new = _new_socket(spec, old, directory, blueprint, state)
        if new != old.file:
            yield f"{_change(server, old, new)}; {_remedy(old.file, new)}"
        if _is_in_run(server.socket) and _has(new, S_IWOTH) and not _has(directory, S_IXOTH):
            yield (
                f"only its directory (mode {directory.mode}) keeps other users from {server.socket}, and ours would "
                'have mode 755; to keep them out, write  unixsocketperm: "770"  under settings in cluster.yml'
            )
    for named in blueprint.named_paths:
        found = dict(state.named_paths).get(named.path, NamedPathState())
        if named.port == server.endpoint.port and not found.is_recreated and _has(found.log, S_IRGRP | S_IROTH):
            yield (
                f"after its next rotation, {named.path} would have mode 600 instead of {found.log.mode}; "
                f"to keep that, write  create  in its rule in {found.rotated_by}"
            )


def _new_socket(
    spec: ClusterSpec, old: OldSocket, directory: PathState, blueprint: Blueprint, state: HostState
) -> PathState:
    mode = int(spec.setting("unixsocketperm", "0"), 8) or _DEFAULT_MODE
    # Without root, the old server and ours both run as the user who deploys.
    owner = blueprint.user.name if blueprint.user else state.uid_name
    group = owner if blueprint.user else old.server_group
    # systemd deletes the runtime directory of the old service, which has that service's group.
    is_deleted = _is_in_run(spec.setting("unixsocket", "")) and directory.group == old.server_group
    if _has(directory, S_ISGID) and not is_deleted:
        group = directory.group
    return PathState(old.file.kind, f"{mode:o}", owner, blueprint.socket_group or group)


def _locked_out(old: OldSocket, new: PathState) -> list[str]:
    """A client needs the right to write."""
    if _has(new, S_IWOTH):
        return []
    if _has(old.file, S_IWOTH):
        return ["all other users"]
    names = []
    for name, groups in old.users:
        is_owner = name == old.file.owner
        had_access = is_owner or _has(old.file, S_IWGRP)
        has_new_group = new.group in groups or (new.group == old.file.group and not is_owner)
        keeps_access = name == new.owner or (has_new_group and _has(new, S_IWGRP))
        if had_access and not keeps_access and name not in _NO_APPLICATIONS:
            names.append(name)
    return names


def _change(server: Instance, old: OldSocket, new: PathState) -> str:
    before, after = (f"mode {file.mode} {file.owner}:{file.group}" for file in (old.file, new))
    return f"the socket {server.socket} would change from {before} to {after}"


def _remedy(old: PathState, new: PathState) -> str:
    fields, steps = [], []
    if old.mode != new.mode:
        fields.append(f'unixsocketperm: "{old.mode}"  under settings')
    changes_user = old.owner not in (new.owner, "root")
    if changes_user:
        fields.append(f"user: {old.owner} ")
    if fields:
        steps.append(f"write  {' and  '.join(fields)} in cluster.yml")
    if old.group != new.group and not (changes_user and old.group == old.owner):
        steps.append(f"give it the group {old.group} (see  shardwright explain listening)")
    return f"to keep it, {', and '.join(steps)}" if steps else "root can still connect"


def _directory(server: Instance, state: HostState) -> PathState:
    return dict(state.named_paths).get(server.socket, NamedPathState()).directory


def _is_in_run(path: str) -> bool:
    return path.startswith(("/run/", "/var/run/"))


def _has(path: PathState, bits: int) -> bool:
    return bool(int(path.mode or "0", 8) & bits)
