"""Trials of `storage remount`: the export of the first host is stale. Its servers still serve, but none can start."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from types import SimpleNamespace

from tests.kit.fake_cluster.replication import close_all
from tests.kit.fake_runs.access import FakeAccess
from tests.kit.fake_runs.cluster_trial import ClusterTrial
from tests.kit.fake_runs.edits import REDIS_7, Edit, Fields
from tests.kit.fake_runs.effects import Effects
from tests.kit.fake_runs.hosts import Hosts
from tests.kit.fake_runs.judge import DEPLOY, Trial
from tests.kit.fake_runs.sentinels.edits import SENTINELS, SINGLE
from tests.kit.fake_runs.sentinels.trial import SentinelTrial

from shardwright.app.hosts.run_hosts import RunHosts
from shardwright.app.remount import remount
from shardwright.app.request import Request
from shardwright.errors import ShardwrightError
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.run import Command
from shardwright.platforms.hosts.blueprint.model import Blueprint
from shardwright.platforms.hosts.changes.plan import Change
from shardwright.platforms.hosts.control.host_access import HostInspection
from shardwright.platforms.hosts.state.model import DataState, HostState, MountState

HOST = "h1"
ON_NFS = {"mounts": [{"source": "nfs.invalid:/{host}", "target": "/var/lib/shardwright"}]}


def _remount(fields: Fields, *consents: HazardKind) -> Edit:
    return Edit({**fields, **ON_NFS}, request=Request(Command.REMOUNT, allow=consents), reverts=False)


class Export:
    """The mount of `HOST`. `missing` names the processes whose data it lacks, until a run gives that up."""

    def __init__(self, hosts: Hosts, blueprint: Blueprint, *, is_emptied: bool) -> None:
        self.processes = {one.name: hosts.processes[one.spoken_to] for one in blueprint.instances}
        self.missing = set(self.processes) if is_emptied else set()
        self._hosts, self._state, self._boot = hosts, "stale", hosts.boots[HOST]
        self._start, hosts.start = hosts.start, self._start_if_usable

    @property
    def state(self) -> str:
        return self._state if self._hosts.boots[HOST] == self._boot else "mounted"

    def change(self, text: str) -> None:
        match text.split():
            case ["kill", name]:
                self._hosts.kill(self.processes[name])
            case ["unmount", _]:
                self._state = "unmounted"
            case ["mount", *_]:
                self._state = "mounted"
            case ["give", "up", *_, name]:
                self.missing.remove(name)
                close_all(self.processes[name])
                self.processes[name].forget_everything()
            case _:
                raise AssertionError(text)

    def _start_if_usable(self, process) -> None:
        if process.seat.host != HOST or (self.state == "mounted" and process.seat.name not in self.missing):
            self._start(process)


@dataclass
class _Access:
    """The `HostAccess` of a run. Each change is an effect: a batch ends after any of them if its connection does."""

    export: Export
    usual: FakeAccess
    shell = SimpleNamespace(read=lambda *_, **__: SimpleNamespace(lines=()))  # the trial mount gives no answer

    def look(self, host: HostInspection) -> None:
        self.usual.look(host)
        if host.spec.name == HOST:
            host.keep(host.blueprint, self._with_export(*host.blueprint_and_state))

    def carry_out(self, host: HostInspection, changes: Sequence[Change], *_: object, **__: object) -> None:
        for change in changes:
            self.usual.effects.batch(HOST, change.text.split()[0], partial(self.export.change, change.text))
        self.look(host)

    def _with_export(self, blueprint: Blueprint, state: HostState) -> HostState:
        export, instances = self.export, blueprint.instances
        mounts = tuple((one.target, MountState(one.source, one.fstype, one.options)) for one in blueprint.mounts)
        readable = [one for one in instances if export.state == "mounted" and one.name not in export.missing]
        return replace(
            state,
            fstab=mounts,
            mounted=() if export.state == "unmounted" else mounts,
            stale=tuple(export.processes) if export.state == "stale" else (),
            data=tuple((one.name, DataState(mark="ours")) for one in readable),
        )


class _Remount(Trial):
    """The verb starts no server, so a deploy follows its second run. Until then, a crash is the second fault."""

    def set_up(self) -> None:
        super().set_up()
        blueprint = self.session(self.edit.before, DEPLOY, Effects()).site.blueprints[HOST]
        self.export = Export(self.hosts, blueprint, is_emptied=HazardKind.ADOPTS_MOUNT in self.edit.request.allow)

    def _run(self, fields: Fields, request: Request, effects: Effects) -> str:
        if request.command is not Command.REMOUNT:
            return super()._run(fields, request, effects)
        session = self.session(fields, request, effects)
        session.installed = RunHosts(session, _Access(self.export, session.site.access), session.site.included)
        try:
            with session.resources:
                remount(session)
        except ShardwrightError as error:
            return f"{error.code}: {error.message}"
        if self.export.state != "mounted":
            return f"the export is still {self.export.state}"
        return "" if effects is self.effects else super()._run(fields, DEPLOY, effects)

    def _down(self) -> Iterator[str]:
        return (name for name, process in self.export.processes.items() if not process.running)

    def is_replaceable(self, victim) -> bool:
        return not any(self._down()) and super().is_replaceable(victim)

    def unlinked(self) -> list[str]:
        return sorted(set(super().unlinked()).difference(self._down()))


class ClusterRemount(_Remount, ClusterTrial):
    edits: Mapping[str, Edit] = {
        "remount": _remount({"engine": REDIS_7}),
        "remount of an emptied export": _remount({}, HazardKind.ADOPTS_MOUNT),
    }


class SentinelRemount(_Remount, SentinelTrial):
    edits: Mapping[str, Edit] = {
        "Sentinels: remount": _remount(SENTINELS),
        "single: remount": replace(_remount(SINGLE, HazardKind.KILLS_PRIMARY), way_out="shardwright (start|deploy)"),
    }
