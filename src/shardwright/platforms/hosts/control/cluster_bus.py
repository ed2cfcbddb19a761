"""What a host itself says to servers about the cluster bus. Changes that must not stop halfway run in their own session."""

from __future__ import annotations

import shlex
from collections.abc import Mapping, Sequence
from contextlib import suppress
from ipaddress import ip_address
from posixpath import dirname

from shardwright.engines import quote
from shardwright.errors import ApplyError
from shardwright.model.auth_state import DEFAULT
from shardwright.model.endpoint import Endpoint
from shardwright.model.login import Login
from shardwright.model.seat import Seat
from shardwright.platforms.hosts.blueprint.model import Blueprint, File, Instance
from shardwright.platforms.hosts.changes.change_script import batch_script
from shardwright.platforms.hosts.changes.plan import Change
from shardwright.platforms.hosts.control.host_access import HostInspection
from shardwright.platforms.hosts.control.host_shell import HostShell
from shardwright.platforms.hosts.state.host_questions import script_text
from shardwright.ports import Shell
from shardwright.rendering import render
from shardwright.server.config_lines import values_of
from shardwright.server.pending_settings import BUS_WATCH_SECONDS, BusSwitch

SECONDS = 60.0


def follow_bus(
    shell: HostShell,
    host: HostInspection,
    switch: BusSwitch,
    files: Sequence[Change],
    places: Mapping[Seat, Endpoint],
    login: Login | None,
) -> None:
    """Start a process that finishes the switch to TLS or back. `places` has the servers of `switch`.

    A server whose bus differs from its peers' is cut off, and loses the writes that it takes. So each host first gets
    its new files and commands. The first server that switches then decides for all; if none does, nothing changes. The
    process stores nothing, so it leaves no secret behind.

    Raises:
        ShardwrightError: it was not started.
    """
    blueprint, state = host.blueprint_and_state
    paths = [change.action.path for change in files if isinstance(change.action, File)]
    last_file = shlex.quote(paths[-1] if paths else blueprint.guard)
    stamp = f"stamp() {{ stat -c '%i %z' {last_file}; }}"
    # Under the host's lock, the batch checks again that no run has written newer files.
    batch = batch_script(files, blueprint, state.family, "", lock_wait=0)
    write = shell.as_command(f'{stamp}\n[ "$(stamp)" = "$armed" ] || exit 1\n{batch}')
    follower = (
        f"secret={_secret(login)} wanted={switch.value} limit={BUS_WATCH_SECONDS}",
        _servers(host, switch, places),
        stamp,
        f"write_files() {{ {write}; }}",
        render("sh/talk.sh.j2", {"tls": False}),
        script_text("follow_bus.sh"),
        "follow </dev/null",
    )
    text = shlex.quote("\n".join(follower))
    script = (
        stamp,
        "command -v setsid >/dev/null || { echo 'it has no setsid' >&2; exit 1; }",
        f"touch -ach {last_file} && armed=$(stamp) && export armed || exit 1",
        f"""printf '%s\\n' {text} >"$1/follower" && exec 8<"$1/follower" && cd / || exit 1""",
        "setsid sh -c 'sh <&8 &' >/dev/null 2>&1",
    )
    output = shell.change(host.spec, "\n".join(script), seconds=SECONDS)
    if not output.ok:
        message = f"{host.spec.name} can't follow the switch of the cluster bus: {' '.join(output.errors)[-200:]}"
        raise ApplyError("tls-not-changed", message, hint="no server has switched; fix that, and deploy again")


def renew_bus(shell: HostShell, host: HostInspection, limits: Mapping[Seat, str], login: Login | None) -> None:
    """Make the host's servers close their links, with `CLOSING_LINKS`. `limits` has the usual value of each server.

    No election succeeds while servers have that setting, so the host itself must take it back.

    Raises:
        ShardwrightError: a server has not taken it, or still has it.
    """
    blueprint, _ = host.blueprint_and_state
    servers = [server for server in blueprint.servers if server.seat in limits]
    if not servers:
        return
    port = "tls-port" if blueprint.encrypted else "port"
    words = [word for server in servers for word in (*_own_place(blueprint, server, port), limits[server.seat])]
    lines = (
        f"secret={_secret(login)} config_root={shlex.quote(dirname(servers[0].config))}",
        render("sh/talk.sh.j2", {"tls": blueprint.encrypted, "tls_client": ""}),
        script_text("renew_bus.sh"),
        shlex.join(("renew_all", *words)),
    )
    text = shlex.quote("\n".join(lines))
    script = (
        f"""printf '%s\\n' {text} >"$1/renew" && said=$(setsid sh "$1/renew" 2>&1) || {{ echo "$said" >&2; exit 1; }}"""
    )
    output = shell.change(host.spec, script, seconds=2 * SECONDS)
    if not output.ok:
        message = f"{host.spec.name} has not renewed the links of the cluster bus: {' '.join(output.errors)[-300:]}"
        raise ApplyError("tls-not-changed", message, hint="see that server's log, and deploy again")


def sources_seen_by(
    shell: Shell, source: HostInspection, targets: Sequence[HostInspection], login: Login | None
) -> dict[str, str]:
    """By the name of each of `targets` whose server answers: the address that it sees when `source` connects."""
    blueprint, _ = source.blueprint_and_state
    words = ["ask_all"]
    for target in targets:
        server = target.blueprint_and_state[0].servers[0]
        words += [target.spec.name, target.spec.announced, str(server.client_ports[-1])]  # the last one has TLS
    lines = (
        f"secret={_secret(login)} config_root={shlex.quote(dirname(blueprint.certificate))}",
        render("sh/talk.sh.j2", {"tls": blueprint.encrypted, "tls_client": ""}),
        script_text("member_source.sh"),
        f"{shlex.join(words)} </dev/null",
    )
    output = shell.read(source.spec, "\n".join(lines), seconds=SECONDS + len(targets))
    found = {}
    for _, name, place in (line.split("\t", 2) for line in output.lines if line.startswith("source\t")):
        with suppress(ValueError):
            found[name] = str(ip_address(place.rpartition(":")[0].strip("[]")))
    return found


def _secret(login: Login | None) -> str:
    """The arguments of AUTH, as one word for the shell."""
    return shlex.quote(f"{quote(login.user or DEFAULT)} {quote(login.password.reveal())}" if login else "")


def _own_place(blueprint: Blueprint, server: Instance, port: str) -> tuple[str, str]:
    """Where the server listens. Behind NAT, its host may not reach the address that peers use."""
    values = values_of(next(file.content for file in blueprint.files if file.path == server.config))
    return server.endpoint.host, values[port]


def _servers(host: HostInspection, switch: BusSwitch, places: Mapping[Seat, Endpoint]) -> str:
    """Shell text with the servers to switch, and those to watch: the host's own, and one of each other host."""
    blueprint, _ = host.blueprint_and_state
    watched, calls = [], [":"]
    for server in blueprint.servers:
        if server.seat not in switch.commands:
            continue
        place = _own_place(blueprint, server, "port")
        lines = (" ".join(quote(str(word)) for word in command) for command in switch.commands[server.seat])
        calls.append(shlex.join(("switch_server", *place, *lines)))
        watched.append(" ".join(place))
    others = {seat.host: at for seat, at in places.items() if seat.host != host.spec.name}
    watched += [f"{at.host} {at.port}" for at in others.values()]
    return "watched={}\nswitch_servers() {{ {}; }}".format(shlex.quote("\n".join(watched)), "; ".join(calls))
