"""Reads the volumes of the servers, and moves their files aside.

A StatefulSet can't leave out a pod in the middle, and would stay scaled down after a kill. So a server is kept from
starting by the mark of its volume, which every version of the pod's script checks. The next look removes that mark.
"""

from __future__ import annotations

import shlex
import time
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from functools import cache

from shardwright.app.kubernetes.power import await_end
from shardwright.app.session import Session
from shardwright.app.site import MOST_OUTPUT
from shardwright.errors import ApplyError, ShardwrightError
from shardwright.model.disk import Disk
from shardwright.model.progress import PhaseProgress, reporting
from shardwright.model.seat import Seat
from shardwright.model.wording import count
from shardwright.platforms.kubernetes.control.client.api import Object, if_allowed
from shardwright.platforms.kubernetes.control.client.port_forward import PodStreams
from shardwright.platforms.kubernetes.control.client.rights import may_exec
from shardwright.platforms.kubernetes.control.failures.lost_nodes import lost_members
from shardwright.platforms.kubernetes.control.failures.pod_problems import silent_pods
from shardwright.platforms.kubernetes.control.nodes.label_nodes import unlabelled_nodes
from shardwright.platforms.kubernetes.control.platform import KubernetesPlatform
from shardwright.platforms.kubernetes.control.pods.watch_pods import read_pods
from shardwright.platforms.kubernetes.control.storage.disk_pods import DiskPods, end_disk_pods
from shardwright.platforms.kubernetes.control.storage.volumes import read_claims, read_configuration
from shardwright.platforms.kubernetes.disk_pod import MarkVerb, data_directory, volume_script
from shardwright.platforms.kubernetes.pod_names import pods_of, set_of
from shardwright.platforms.kubernetes.pods import PodState
from shardwright.platforms.kubernetes.volumes import pods_with_data
from shardwright.platforms.survey_script import CHECK_SECONDS, DiskVerb
from shardwright.server.appendonly import saves_nothing
from shardwright.server.disk_facts import parse_disk
from shardwright.server.replies import printable
from shardwright.waiting import Wait

CONNECT_SECONDS = 10.0
LOOK_SECONDS = 20.0
"""Time limit in seconds for a script that reads no whole files."""
EMPTY_GRACE = 10
"""Seconds for a pod without data to end. A container that is just starting may miss its signal, and use all of them."""
ENDING_LIMIT = 20.0
"""Seconds to wait for deleted pods before their volumes are read. One with much data, or a frozen one, takes longer."""
PHASE = "read the volumes"


@dataclass
class Volumes:
    """The volumes of the servers, during one run.

    Attributes:
        platform: the pods.
        session: the run.
        has_data: whether each volume had data files at the last look, as far as that is known.
        missed: the servers whose volumes this run has needed, and could not read.
    """

    platform: KubernetesPlatform
    session: Session
    has_data: dict[str, bool] = field(default_factory=dict)
    missed: set[str] = field(default_factory=set)
    _pods: Mapping[str, PodState] = field(default_factory=dict)

    def read(self, stopped: Collection[Seat]) -> dict[Seat, Disk]:
        """See `Site.disks`."""
        servers = self.session.environment.servers
        seats = [seat for seat in (*servers.nodes, *servers.spares) if not seat.redirects]
        self.has_data.clear()
        try:
            disks = self._read([seat.name for seat in seats], {seat.name for seat in stopped})
            persists = self._still_persists()
        except ShardwrightError as error:
            return dict.fromkeys(seats, Disk(unknown=error.message))
        self.has_data |= {name: disk.position is not None for name, disk in disks.items() if not disk.unknown}
        return {seat: replace(disks[seat.name], still_persists=persists) for seat in seats}

    def _still_persists(self) -> bool:
        """See `Disk.still_persists`."""
        if not self.platform.spec.is_plain_cache:
            return False
        configuration = read_configuration(self.platform.api, self.platform.spec)
        return bool(configuration) and not saves_nothing(configuration)

    def set_aside(self, names: Collection[str], *, with_identity: bool = False) -> None:
        """See `Site.set_aside`. Kubernetes starts a server again unless its StatefulSet is stopped."""
        self.session.require_lock()
        self.has_data |= dict.fromkeys(names, False)
        if self._has_no_claims:  # the files end with the pods
            self._delete_pods(names)
            return
        self._pods = read_pods(self.platform.api, self.platform.spec.name)
        with self._mounted(names) as mounts:
            for name, why in mounts.failures.items():
                raise _not_moved(name, f"no pod could mount its volume: {why}")
            try:
                self._change(mounts, MarkVerb.CLOSE, None)
                self._delete_pods(names)
                self._change(mounts, MarkVerb.LOOK, DiskVerb.FORSAKE if with_identity else DiskVerb.ASIDE)
            finally:
                self._change(mounts, MarkVerb.REOPEN, None)
        for name in names:
            self.platform.note_change(f"move the data files of {name} aside")
        # They have refused to start, and would wait ever longer.
        self._delete_pods(names, gracePeriodSeconds=EMPTY_GRACE)

    def mark(self, names: Collection[str], mark: DiskVerb, verdicts: Sequence[str] = ()) -> None:
        """See `Site.mark_disks`. Between two starts of a container, another pod has to mount the volume."""
        self.session.require_lock()
        self._pods = read_pods(self.platform.api, self.platform.spec.name)
        unmarked = [name for name in names if "marked" not in self._run(name, name, MarkVerb.LOOK, mark, *verdicts)]
        if not unmarked or self._has_no_claims:
            return
        with self._mounted(unmarked) as mounts:
            for name, why in mounts.failures.items():
                raise _not_moved(name, f"no pod could mount its volume: {why}")
            self._change(mounts, MarkVerb.LOOK, mark, *verdicts)

    @property
    def _has_no_claims(self) -> bool:
        return pods_of(self.platform.spec).empty_dir

    @property
    def _changes(self) -> bool:
        """Whether this run may create pods. A preview takes no lock."""
        return self.platform.locks

    def _read(self, names: Collection[str], stopped: Collection[str]) -> dict[str, Disk]:
        api, platform = self.platform.api, self.platform
        if self._changes:
            end_disk_pods(api, platform.clock, platform.spec.name)
        self._pods = read_pods(api, platform.spec.name)
        disks = dict(self._without_looking(names))
        if not any(may_exec(api, [name]) for name in names):
            return dict.fromkeys(names, Disk(unknown="this user may not create pods/exec")) | disks
        if self._changes:
            self._await_deleted({*stopped} - disks.keys())
        running = {
            name: name for name in names if name not in disks and name in self._pods and self._pods[name].running
        }
        disks |= self._survey(running, stopped)
        # In a crash loop, or in a pod that is deleted, a container may end while it is read.
        ended = [name for name in running if disks[name].unknown and not self._pods[name].answers]
        others = [name for name in names if name not in disks] + ended
        if not others or self._has_no_claims:
            return disks | dict.fromkeys(others, Disk())
        if not self._changes:
            unseen = Disk(unknown="its pod does not run, and only a deploy or a start mounts its volume", pending=True)
            return disks | dict.fromkeys(others, unseen)
        with (
            reporting(self.session.progress, PHASE, count(len(others), "pod")),
            self._mounted(others, only_reads=True) as mounts,
        ):
            disks |= self._survey(mounts.running, stopped)
        for name, why in mounts.failures.items():
            disks[name] = Disk(unknown=f"no pod could mount its volume: {why}")
        self.missed.update(name for name in mounts.needed if disks[name].unknown)
        for name in others:
            if name in self.missed and disks[name].unknown:
                disks[name] = replace(disks[name], missed=True)
        return disks

    def _worth_waiting(self, names: Collection[str]) -> list[str]:
        """Those whose copy may decide who leads. A wait for any other would only hold up the deploy that repairs it."""
        api, spec = self.platform.api, self.platform.spec
        if not spec.replicas or not any(self.platform.key_records()):  # no second copy, or never deployed to the end
            return []
        if if_allowed(lambda: unlabelled_nodes(api, spec)) != set():  # this run has yet to prepare them
            return []
        served = {set_of(name) for name, pod in self._pods.items() if pod.ready and not pod.leaving}
        # The old template may be the very reason why no pod starts.
        changes = self.platform.deploy.rollout.changes if self.platform.deploy is not None else ()
        changing = [one.manifest.name for one in changes if one.manifest.kind == "StatefulSet" and one.fields]
        return [name for name in names if set_of(name) not in {*served, *changing} and name not in self.missed]

    def _await_deleted(self, names: Collection[str]) -> None:
        """Let those of these pods end that are being deleted. Until then, their servers hand over and save."""
        platform = self.platform
        ending = {pod.uid for name, pod in self._pods.items() if name in names and pod.running and pod.leaving}
        if not ending:
            return

        def left() -> str:
            self._pods = read_pods(platform.api, platform.spec.name)
            return min((name for name, pod in self._pods.items() if pod.uid in ending and pod.running), default="")

        wait = Wait(platform.clock, ENDING_LIMIT, progress=self.session.progress, phase=PHASE)
        wait.still_missing(left, "{} has not ended yet".format)

    def _without_looking(self, names: Collection[str]) -> Iterator[tuple[str, Disk]]:
        """The disks of members on lost or drained nodes, of those without a volume, and of skipped ones."""
        platform = self.platform
        claims = read_claims(platform.api, platform.spec)
        members = lost_members(platform.api, platform.spec, self._pods, claims, platform.allowed)
        lost, skipped = {member.name: member for member in members}, platform.skips.names()
        for name in names:
            if (member := lost.get(name)) is not None:
                yield name, Disk(unknown=f"its node {member.node.name} {member.node.state}", fenced=member.fenced)
            elif not self._has_no_claims and not claims.get(f"data-{name}", {}).get("spec", {}).get("volumeName"):
                yield name, self._without_volume(name, names, claims)
            elif name in skipped and not (name in self._pods and self._pods[name].reason == "CrashLoopBackOff"):
                # A look would cost each run a time-out. Only the files of a server that crashes may need a repair.
                yield name, Disk(unknown="its pod is down")

    def _without_volume(self, name: str, names: Collection[str], claims: Mapping[str, Object]) -> Disk:
        spec, kube = self.platform.spec, pods_of(self.platform.spec)
        if kube.export is not None or kube.local:
            return Disk(unknown="it has no volume yet, and may get a directory with data", pending=True)
        surplus = [other for other in pods_with_data(spec.name, claims) if other not in names]
        for other in silent_pods(surplus, self._pods):
            if set_of(other) == set_of(name):
                return Disk(unknown=f"it has no volume, and data-{other} may have the data", pending=True)
        return Disk()

    def _survey(self, places: Mapping[str, str], stopped: Collection[str]) -> dict[str, Disk]:
        """Read the volume of each server in the pod that `places` names."""
        mark = MarkVerb.REOPEN if self._changes else MarkVerb.LOOK

        def survey(name: str) -> Disk:
            sent = time.time()
            lines = self._run(name, places[name], mark, DiskVerb.CHECK if name in stopped else DiskVerb.LOOK)
            disk = parse_disk(lines, data_directory(self.platform.spec), sent=sent, received=time.time())
            if disk is None:
                disk = Disk() if "empty" in lines else Disk(unknown=_reason(lines))
            return replace(disk, running=not disk.unknown and name in self._pods and self._pods[name].answers)

        return dict(zip(places, self.platform.api.run_parallel(survey, places), strict=True))

    def _change(self, mounts: DiskPods, mark: MarkVerb, verb: DiskVerb | None, *arguments: str) -> None:
        places = mounts.running
        outputs = self.platform.api.run_parallel(
            lambda name: self._run(name, places[name], mark, verb, *arguments), places
        )
        for name, lines in zip(places, outputs, strict=True):
            if "done" not in lines and "empty" not in lines:
                raise _not_moved(name, _reason(lines))

    def _run(self, name: str, place: str, mark: MarkVerb, verb: DiskVerb | None, *arguments: str) -> list[str]:
        """Run the script for the volume of the server `name` in the pod `place`."""
        api = self.platform.api
        script = volume_script(self.platform.spec, f"{api.namespace}/{name}", mark, verb, *arguments)
        limit = LOOK_SECONDS + (CHECK_SECONDS if verb is DiskVerb.CHECK else 0)
        try:
            return PodStreams(api).script(place, script, CONNECT_SECONDS, limit)
        except OSError as error:
            return [f"unknown its pod can't be asked: {error}"]

    @contextmanager
    def _mounted(self, names: Collection[str], *, only_reads: bool = False) -> Iterator[DiskPods]:
        platform = self.platform
        needed = self._worth_waiting(names) if only_reads else names
        template = cache(platform.pod_template)
        mounts = DiskPods(
            platform.api,
            platform.clock,
            platform.spec,
            lambda pod: template(set_of(pod)),
            needed,
            only_reads,
            self.session.progress,
        )
        try:
            mounts.mount({name: self._pods[name].node if name in self._pods else "" for name in names})
            yield mounts
        finally:
            mounts.end()

    def _delete_pods(self, names: Collection[str], **options: int) -> None:
        """Delete the pods with these names, and wait for their end. For `options`, see `Api.delete`."""
        self.session.require_lock()
        if self.platform.deploy is not None:
            self.platform.deploy.write_templates()
        api = self.platform.api
        pods = [pod for name, pod in read_pods(api, self.platform.spec.name).items() if name in names]
        api.run_parallel(lambda pod: api.delete("Pod", pod.name, pod.uid, **options), pods)
        ids = {pod.uid for pod in pods}
        await_end(self.platform, lambda pod: pod.uid in ids, PhaseProgress(self.session.progress, "pods"))


class PodDataShell:
    """See `DataShell`."""

    def __init__(self, platform: KubernetesPlatform, seat: Seat) -> None:
        self._streams, self._pod = PodStreams(platform.api), seat.name
        self.data = data_directory(platform.spec)

    def run(self, command: Sequence[str], *, changes: bool) -> Sequence[str]:  # noqa: ARG002 - as in `DataShell`
        """See `DataShell.run`."""
        try:
            return self._streams.script(
                self._pod, shlex.join(command), CONNECT_SECONDS, CHECK_SECONDS, most_bytes=MOST_OUTPUT
            )
        except OSError as error:
            return [f"its pod can't be asked: {error}"]


def _reason(lines: list[str]) -> str:
    """Why a script has failed: its last line."""
    last = lines[-1].removeprefix("unknown ") if lines else "its volume can't be read"
    return printable(last, 200)


def _not_moved(name: str, why: str) -> ApplyError:
    text = f"the data files of {name} could not be marked or moved aside: {why}"
    return ApplyError("data-dir-unwritable", text, hint="correct that; then run the same command again")
