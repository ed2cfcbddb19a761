"""Reads the data directories on all hosts, marks them, and moves files aside. One round trip for each host."""

from __future__ import annotations

import shlex
import time
from collections.abc import Collection, Iterable, Sequence
from dataclasses import replace

from shardwright.app.environment import Environment
from shardwright.app.hosts.hosts_over_ssh import host_access
from shardwright.app.hosts.power import HostPower
from shardwright.app.hosts.run_hosts import RunHosts
from shardwright.errors import ApplyError, ShardwrightError, about
from shardwright.model.disk import Disk
from shardwright.model.progress import PhaseProgress
from shardwright.model.script_output import Output
from shardwright.model.seat import Seat
from shardwright.parallel import run_parallel
from shardwright.platforms.hosts.blueprint.model import Blueprint, Instance
from shardwright.platforms.hosts.changes.batch_limits import LOOK_SECONDS
from shardwright.platforms.hosts.changes.power import is_busy
from shardwright.platforms.hosts.control.host_access import HostAccess, HostInspection
from shardwright.platforms.hosts.script_errors import subject
from shardwright.platforms.hosts.state.data_directories import unreadable_disk
from shardwright.platforms.hosts.state.running_instances import is_running
from shardwright.platforms.survey_script import CHECK_SECONDS, DiskVerb, disk_command
from shardwright.rendering import render
from shardwright.server.appendonly import saves_nothing
from shardwright.server.disk_facts import parse_disk
from shardwright.spec.model import HostSpec


def read_disks(site: RunHosts, stopped: Collection[Seat]) -> dict[Seat, Disk]:
    """See `Site.disks`. Servers on hosts that were not looked at are missing."""
    hosts = [host for host in site.included if host.seen is not None]
    results = run_parallel(lambda host: _read_host(site.access, host, stopped), hosts)
    return {seat: disk for disks in results for seat, disk in disks.items()}


def look_over_ssh(environment: Environment, names: Collection[str]) -> dict[Seat, Disk]:
    """Like `read_disks`, for a run without a site. It logs in on the hosts with these names, and checks no files."""

    def read(spec: HostSpec) -> dict[Seat, Disk]:
        host = HostInspection(spec)
        try:
            access.look(host)
        except ShardwrightError:  # such a run needs no login
            return {}
        return _read_host(access, host, ())

    with host_access(environment) as access:
        results = run_parallel(read, [host for host in environment.spec.hosts if host.name in names])
    return {seat: disk for disks in results for seat, disk in disks.items()}


def _read_host(access: HostAccess, host: HostInspection, stopped: Collection[Seat]) -> dict[Seat, Disk]:
    blueprint, state = host.blueprint_and_state
    disks = {one.seat: unreadable_disk(one, blueprint, state) or Disk() for one in blueprint.servers}
    disks |= {one.seat: Disk() for one in host.given_up if one in blueprint.servers}
    present = [one for one in blueprint.servers if state.data_of(one.name).real and not disks[one.seat].unknown]
    if not present:
        return disks
    verbs = {one: DiskVerb.CHECK if one.seat in stopped else DiskVerb.LOOK for one in present}
    limit = LOOK_SECONDS + CHECK_SECONDS * sum(one.seat in stopped for one in present)
    sent = time.time()
    try:
        output = access.shell.read(host.spec, _script(blueprint, verbs), seconds=limit)
    except ShardwrightError as error:
        return disks | {one.seat: Disk(unknown=error.message) for one in present}
    received = time.time()
    for one in present:
        lines = _lines_of(one, output.lines)
        disk = parse_disk(lines, one.data, sent=sent, received=received) or Disk(unknown=f"{one.data} can't be read")
        config = state.config_of(one.name)
        persists = access.spec.is_plain_cache and bool(config) and not saves_nothing(config)
        disks[one.seat] = replace(disk, running=is_running(one, state, blueprint.manager), still_persists=persists)
    return disks


def set_aside(site: RunHosts, seats: Collection[Seat], *, with_identity: bool) -> None:
    """See `Site.set_aside`. A unit that only waits in its guard, or fails again and again, is stopped, too."""
    verb = DiskVerb.FORSAKE if with_identity else DiskVerb.ASIDE

    def move(host: HostInspection) -> Iterable[ShardwrightError]:
        blueprint = host.blueprint_and_state[0]
        verbs = {one: verb for one in blueprint.servers if one.seat in seats}
        if not verbs:
            return
        site.session.require_lock()
        output = site.access.shell.change(host.spec, _script(blueprint, verbs), seconds=LOOK_SECONDS)
        for one in verbs:
            if not any(line.startswith("kept ") for line in _lines_of(one, output.lines)):
                yield _unwritable(host.spec, f"the files in {one.data} could not be moved aside", output)
        site.access.look(host)

    seen = [host.blueprint_and_state for host in site.included]
    busy = [one.seat for blueprint, state in seen for one in blueprint.servers if is_busy(one, blueprint, state)]
    HostPower(site).stop(
        [seat for seat in seats if seat in busy], PhaseProgress(site.session.progress, "Stop older copies")
    )
    site.on_each(move)


def mark_disks(site: RunHosts, seats: Collection[Seat], mark: DiskVerb, verdicts: Sequence[str]) -> None:
    """See `Site.mark_disks`."""

    def write(host: HostInspection) -> Iterable[ShardwrightError]:
        blueprint = host.blueprint_and_state[0]
        verbs = {one: mark for one in blueprint.servers if one.seat in seats}
        if not verbs:
            return
        site.session.require_lock()
        output = site.access.shell.change(host.spec, _script(blueprint, verbs, verdicts), seconds=LOOK_SECONDS)
        for one in verbs:
            if "marked" not in _lines_of(one, output.lines):
                yield _unwritable(host.spec, f"{one.data} could not be marked for its guard", output)

    site.on_each(write)


class HostDataShell:
    """See `DataShell`. It raises `ObservationError` if the host can't be reached."""

    def __init__(self, access: HostAccess, seat: Seat) -> None:
        host = HostInspection(next(host for host in access.spec.hosts if host.name == seat.host))
        access.look(host)
        self._shell, self._host, self._blueprint = access.shell, host.spec, host.blueprint_and_state[0]
        self.data = next(server.data for server in self._blueprint.servers if server.seat == seat)

    def run(self, command: Sequence[str], *, changes: bool) -> Sequence[str]:
        """See `DataShell.run`."""
        script = "\n".join([*_prelude(self._blueprint), f"as_user {shlex.join(command)} </dev/null 2>&1 || :"])
        send = self._shell.change if changes else self._shell.read
        return send(self._host, script, seconds=CHECK_SECONDS).lines


def _unwritable(host: HostSpec, what: str, output: Output) -> ApplyError:
    words = " ".join(output.errors)[-200:] or "no words"
    hint = "look at its file system, owner and mode; then run the same command again"
    return ApplyError("data-dir-unwritable", about(subject(host), f"{what} ({words})"), hint=hint)


def _script(blueprint: Blueprint, verbs: dict[Instance, DiskVerb], arguments: Sequence[str] = ()) -> str:
    """Runs each verb as the user of the servers, side by side. Each line starts with the port of its server."""
    jobs = []
    for one, verb in verbs.items():
        command = shlex.join((*disk_command(verb, one.data, blueprint.engine.server, one.config), *arguments))
        output = f"$(as_user {command} </dev/null | sed 's/^/{one.endpoint.port} /')"
        # Each job passes on the output of those before it, so that no lines are mixed.
        jobs.append(f"""{{ output={output}; cat; printf '%s\\n' "$output"; }}""")
    return "\n".join([*_prelude(blueprint), " | ".join([":", *jobs])])


def _prelude(blueprint: Blueprint) -> list[str]:
    """The lines that define `as_user`."""
    user = shlex.quote(blueprint.user.name if blueprint.user else "")
    return [f"user={user}", render("sh/as_user.sh", {}), "cd /"]


def _lines_of(instance: Instance, lines: Sequence[str]) -> list[str]:
    prefix = f"{instance.endpoint.port} "
    return [line.removeprefix(prefix) for line in lines if line.startswith(prefix)]
