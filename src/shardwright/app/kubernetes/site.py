"""`PodSite`: the `Site` of a cluster on Kubernetes, reached through the API server."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import closing, contextmanager
from dataclasses import dataclass, field, replace
from datetime import datetime
from functools import partial
from typing import TYPE_CHECKING, Any

from shardwright.adapters.clock import RealClock
from shardwright.app.down_members import skip_down_members
from shardwright.app.environment import Environment
from shardwright.app.front_end import FrontEnd
from shardwright.app.job import Job
from shardwright.app.kubernetes.member_identity import with_member_identity
from shardwright.app.kubernetes.new_ca import follow_new_ca, with_new_ca
from shardwright.app.kubernetes.nodes import ready_nodes, unready_nodes, with_engine_image
from shardwright.app.kubernetes.outside import Outside, refuse_unnamed_hosts
from shardwright.app.kubernetes.skipped_pods import TIMEOUT, SkippedPods, restart_text
from shardwright.app.request import Request
from shardwright.app.session import NewSession, Session
from shardwright.app.site import AssignsVolumes, ExposesServers, Heals
from shardwright.app.verbs import verb_of
from shardwright.errors import PlanError, ShardwrightError
from shardwright.model.certificates import Certificates
from shardwright.model.disk import Disk
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.key_record import read_record
from shardwright.model.placement import PlaceForecast
from shardwright.model.plan import Hazard
from shardwright.model.process import beside, server_of
from shardwright.model.refusals import as_one, collected
from shardwright.model.report import Finding, Report
from shardwright.model.run import Command
from shardwright.model.seat import Seat
from shardwright.model.wire import Silence
from shardwright.modes.mode import RunResult
from shardwright.platforms.kubernetes.control.client.api import Api
from shardwright.platforms.kubernetes.control.client.kubeconfig import login
from shardwright.platforms.kubernetes.control.failures.lost_nodes import lost_nodes
from shardwright.platforms.kubernetes.control.platform import KubernetesPlatform, Rollout
from shardwright.platforms.kubernetes.control.pods.watch_pods import read_pods
from shardwright.platforms.kubernetes.control.records.password_record import with_rotations
from shardwright.platforms.kubernetes.control.records.secrets import secret_fields
from shardwright.platforms.kubernetes.control.records.stored_ca import ca_secret, read_ca
from shardwright.platforms.kubernetes.control.rollout.accept_logins import secret_with_users
from shardwright.platforms.kubernetes.control.rollout.pod_memory import require_room
from shardwright.platforms.kubernetes.control.storage.restores import (
    claims_of_pods,
    is_closed,
    read_records,
    write_record,
)
from shardwright.platforms.kubernetes.control.storage.unreached_data import pods_with_data, silent_pods
from shardwright.platforms.kubernetes.control.storage.volumes import has_new_volume, read_claims
from shardwright.platforms.kubernetes.manifests import pods_of
from shardwright.platforms.kubernetes.memory_change import lower_limit, refuse_outgrown
from shardwright.platforms.kubernetes.nodes import NodeImage
from shardwright.platforms.kubernetes.pod_names import declared_seats, set_name
from shardwright.platforms.kubernetes.pods import PodState
from shardwright.platforms.kubernetes.standalone import pods_without_sentinel
from shardwright.ports import Supervisor
from shardwright.server.load import ServerLoad
from shardwright.server.replies import number, parse_fields, text_of
from shardwright.server.users import UserLines
from shardwright.spec.model import ClusterSpec

if TYPE_CHECKING:
    from shardwright.app.site import DataShell, Healing, Power
    from shardwright.platforms.hosts.control.connections import Connections
    from shardwright.platforms.seed_files import SeedFiles
    from shardwright.platforms.survey_script import DiskVerb


@contextmanager
def open_pods(
    environment: Environment, request: Request, front_end: FrontEnd, new_session: NewSession, *, lock: bool
) -> Iterator[PodSite]:
    """Provide the site until the run is over.

    Args:
        environment: the environment as loaded.
        request: what the run does.
        front_end: its connections are those to the nodes.
        new_session: makes the run's session.
        lock: whether the run takes the cluster's lock.

    Raises:
        ShardwrightError: Kubernetes can't be reached, or the certificates would not work.
    """
    environment, image = with_engine_image(environment)
    spec, clock, command = environment.spec, RealClock(), request.command
    kube, verb, nodes, progress = pods_of(spec), verb_of(request), front_end.connections, front_end.progress
    api = Api(partial(login, kube.kubeconfig, kube.context), kube.namespace, clock)
    try:
        connects = command is not Command.REMOVE  # a removal must work without certificates
        outside = Outside(api, clock, progress, server_of(environment.mode.processes).needs, previews=request.dry)
        if connects:
            spec = with_rotations(api, outside.read(spec))
            spec = with_member_identity(api, spec, installs=verb.installs)
            environment = _with_certificates(replace(environment, spec=spec), request, api)
        if command is Command.APPLY:
            outside.require_deployed(spec)
            require_room(spec, read_pods(api, spec.name).values())
        platform = KubernetesPlatform(
            spec,
            api,
            clock,
            next(iter(environment.mode.processes.values())),
            locks=lock,
            lends_lock=command is Command.BACKUP,
            restarts=verb.supervises,
            ends_servers=command in (Command.STOP, Command.DRILL),
            creates_pods=verb.installs and lock,
            allowed=request.allow,
            certificates=environment.certificates if connects else None,
            unready=lambda: unready_nodes(spec, image, api, nodes),
            progress=progress,
        )
        session = new_session(replace(environment, places=platform.places), platform)
        platform.skipped = lambda: {seat.name for seat in session.down}
        platform.skip_again = partial(_skip_again, session)
        yield PodSite(session, platform, image, nodes, outside)
    finally:
        api.close()


def _skip_again(session: Session) -> None:
    session.down = frozenset()
    skip_down_members(session)


@dataclass
class PodSite(AssignsVolumes, ExposesServers, Heals):
    """See `Site`. `image` is that of the bundled engine; None if `cluster.yml` names another.

    `_unchanged` says that `_rollout` still describes the pods. `_has_data` has the result of the last look at the disks.
    `_missed` is that of `Volumes`.
    """

    session: Session
    platform: KubernetesPlatform
    image: NodeImage | None
    nodes: Connections | None
    outside: Outside
    _rollout: Rollout | None = None
    _unchanged: bool = False
    _has_data: dict[str, bool] = field(default_factory=dict)
    _missed: set[str] = field(default_factory=set)

    def inspect(self) -> None:
        """See `Site.inspect`."""
        environment, self._unchanged = self.session.environment, False
        if (spec := self.outside.read(environment.spec)) != environment.spec:
            environment = _with_certificates(replace(environment, spec=spec), self.session.request, self.platform.api)
            self.platform.use_addresses(spec, environment.certificates)
            self.session.use(environment, self.platform)
        request = self.session.request
        if request.plan is not None or request.out is not None:
            self.outside.require_deployed(spec)
        refusals: list[ShardwrightError] = []
        with collected(refusals):
            refuse_unnamed_hosts(spec, self.platform.needs, environment.in_secret)
        if (rollout := self.platform.inspect(refusals)) is not None:
            self._rollout, self._unchanged = rollout, True
            pods = pods_without_sentinel(self.platform.needs, rollout.pods.values())
            if pods and not request.restart:
                text = f"{pods[0].name} gets its Sentinel only by a restart, and this run may restart nothing"
                refusals.append(PlanError("option-refused", text, hint="leave out restart=no"))
            with collected(refusals):
                self._refuse_outgrown_limit(rollout)
        if refusals:
            raise as_one(refusals)

    def _refuse_outgrown_limit(self, rollout: Rollout) -> None:
        """Once the template has a lower limit on memory, each pod that is made again gets it."""
        spec = self.platform.spec
        if not any(lower_limit(spec, pod) for pod in rollout.resized):
            return
        loads = {pod: ServerLoad.of(info) for pod, info in self._memory_info(rollout).items()}
        present = {*(name for name, pod in rollout.pods.items() if pod.answers), *self.platform.skipped()}
        refuse_outgrown(spec, loads, {*rollout.names} - present)

    def _memory_info(self, rollout: Rollout) -> dict[PodState, Mapping[str, str]]:
        """The fields of `INFO` about memory and keys, of each server that answers."""
        names = {name for name, pod in rollout.pods.items() if pod.answers} - {*self.platform.skipped()}
        self.platform.look_at(rollout.pods)
        places = self.platform.places
        seats = [seat for seat in places.seats if seat.name in names and seat.name in places.endpoints]
        with closing(self.session.transport()) as transport:
            answers = transport.ask(dict.fromkeys(seats, (("INFO", "memory", "keyspace"),)), timeout=TIMEOUT)
        infos: dict[PodState, Mapping[str, str]] = {}
        for seat, answer in answers.items():
            if not isinstance(answer, Silence) and isinstance(answer[0], bytes):
                infos[rollout.pods[seat.name]] = parse_fields(text_of(answer[0]))
        return infos

    def forecast(self) -> tuple[PlaceForecast, ...]:
        """See `Site.forecast`."""
        try:
            self.inspect()
        except PlanError as refusal:
            try:
                *nodes, objects = self.platform.forecast()
            except ShardwrightError:  # the refusal explains it
                nodes, objects = [], PlaceForecast(self.platform.api.namespace)
            return (*nodes, replace(objects, refusals=(refusal,)))
        *nodes, objects = self.platform.forecast(self._rollout)
        assert self._rollout is not None
        skipped = SkippedPods(self.session, self.platform)
        returned = skipped.returned(self._rollout.pods.values())
        for pod in returned:
            self.session.stopping |= {*skipped.processes_of(Seat(pod.name, pod.node))}
        objects = replace(objects, changes=(*map(restart_text, returned), *objects.changes))
        return (*nodes, with_new_ca(self.session, self.platform, objects))

    def rewriting(self) -> tuple[Seat, ...]:
        """See `Site.rewriting`. Servers that `cluster.yml` no longer declares still hold data, so they count.

        Those on lost nodes do not. They can't confirm a new password, and the pods that replace them read the new files.
        """
        lost = {member.name for member in self._rollout.lost} if self._rollout is not None else set()
        return tuple(
            seat for seat in self.platform.rewriting() if seat.name not in lost and seat not in self.session.down
        )

    def catch_up(self) -> None:
        """See `Site.catch_up`."""
        if follow_new_ca(self.session, self.platform):
            skip_down_members(self.session)  # the living members could not be asked before
            self.inspect()
        assert self._rollout is not None
        skipped = SkippedPods(self.session, self.platform)
        if returned := skipped.returned(self._rollout.pods.values()):
            skipped.restart(returned)
            self.inspect()

    def switches_together(self) -> bool:
        """See `Site.switches_together`. Ports can't change, and each pod has its own list of modules."""
        return self.platform.switches_persistence

    def expected_supervisor(self) -> Supervisor | None:
        """See `Site.expected_supervisor`."""
        rollout = self._rollout_to_judge()
        return None if rollout is None else self.platform.supervisor_after(rollout, self.new_processes())

    def awaiting_engine(self) -> list[Seat]:
        """See `Site.awaiting_engine`. From then on, each eviction gives a server the new image."""
        rollout = self._rollout_to_judge()
        if rollout is None:
            return []
        sets = [change for change in rollout.changes if change.manifest.kind == "StatefulSet"]
        paths = [field.path for change in sets for field in change.fields]
        created = {change.manifest.name for change in sets if not change.fields}
        has_orphans = any(set_name(self.platform.spec.name, pod.shard) in created for pod in rollout.pods.values())
        if not has_orphans and not any(path.startswith("spec.template.spec.containers") for path in paths):
            return []
        image = pods_of(self.platform.spec).image
        names = {name for name, pod in rollout.pods.items() if pod.answers and not pod.has_image(image)}
        return [seat for seat in self.platform.running() if seat.name in names and seat not in self.session.down]

    def _rollout_to_judge(self) -> Rollout | None:
        """The rollout, until it is written."""
        return self._rollout if self._unchanged else None

    def new_processes(self) -> set[str]:
        """See `Site.new_processes`."""
        names = set()
        for seat in self._new_seats(self._rollout) if self._rollout is not None else ():
            names |= {seat.name, *(beside(seat, process.name).name for process in self.platform.processes[1:])}
        return names

    def _new_seats(self, rollout: Rollout) -> list[Seat]:
        used = {*rollout.pods, *pods_with_data(self.platform.spec.name, rollout.claims)}
        return [
            seat
            for seat in declared_seats(self.platform.spec)
            if seat.name not in used and seat not in self.session.down
        ]

    def down_members(self) -> Mapping[Seat, str]:
        """See `Site.down_members`."""
        return SkippedPods(self.session, self.platform).down()

    def needs_survey(self) -> bool:
        """See `Site.needs_survey`. It asks only if no inspection is current, or to find the servers' addresses."""
        api, spec = self.platform.api, self.platform.spec
        try:
            if self._rollout is not None and self._unchanged:
                pods, claims, cut_off = self._rollout.pods, self._rollout.claims, bool(self._rollout.lost)
            else:
                pods, claims, nodes = read_pods(api, spec.name), read_claims(api, spec), lost_nodes(api)
                cut_off = any(pod.node in nodes or not pod.ready for pod in pods.values())
            with_data = pods_with_data(spec.name, claims) or _without_claims(pods)
            if not with_data:
                return False
            if not (cut_off or silent_pods((*with_data, *pods), pods) or self._has_new_starts(pods.values())):
                return False
            self.platform.look_at(pods)
        except ShardwrightError:  # the run goes on, or fails with an error of its own
            return False
        return True

    def _has_new_starts(self, pods: Iterable[PodState]) -> bool:
        """Whether a server has started since the record of the last deploy. Its guard may have kept files aside."""
        starts = [datetime.fromisoformat(pod.started).timestamp() for pod in pods if pod.started]
        records = filter(None, map(read_record, self.platform.key_records())) if starts else ()
        return any(max(starts) >= record.written for record in records)

    def disks(self, stopped: Collection[Seat]) -> Mapping[Seat, Disk]:
        """See `Site.disks`."""
        from shardwright.app.kubernetes.disks import Volumes  # most runs don't need its imports

        changes = self._rollout.changes if self._rollout is not None else ()
        changing = [one.manifest.name for one in changes if one.manifest.kind == "StatefulSet" and one.fields]
        disks = Volumes(
            self.platform, self.session, missed=self._missed, changing=changing, skipped=self.platform.skipped()
        ).read(stopped)
        self._has_data.clear()
        self._has_data |= {seat.name: disk.position is not None for seat, disk in disks.items() if not disk.unknown}
        return disks

    def set_aside(self, seats: Collection[Seat], *, with_identity: bool = False) -> None:
        """See `Site.set_aside`."""
        from shardwright.app.kubernetes.disks import Volumes  # most runs don't need its imports

        if names := [seat.name for seat in seats]:
            Volumes(self.platform, self.session).set_aside(names, with_identity=with_identity)
            self._has_data |= dict.fromkeys(names, False)

    def mark_disks(self, seats: Collection[Seat], mark: DiskVerb, newer: Sequence[str] = ()) -> None:
        """See `Site.mark_disks`."""
        from shardwright.app.kubernetes.disks import Volumes  # most runs don't need its imports

        Volumes(self.platform, self.session).mark([seat.name for seat in seats], mark, newer)

    def data_shell(self, seat: Seat) -> DataShell:
        """See `Site.data_shell`."""
        from shardwright.app.kubernetes.disks import PodDataShell  # most runs don't need its imports

        return PodDataShell(self.platform, seat)

    def accept_logins(self, lines: UserLines) -> None:
        """See `Site.accept_logins`."""
        assert self._rollout is not None
        self.platform.apply(secret_with_users(self.platform.api, self._rollout.changes, lines))

    def prepare(self, before_start: Callable[[], object] = tuple) -> None:
        """See `Site.prepare`."""
        assert self._rollout is not None
        if pods_of(self.platform.spec).expose is not None:
            self.outside.create(self.platform, self._rollout)
            self.inspect()  # the ConfigMap and the certificate need the addresses
        spec, api = self.session.environment.spec, self.platform.api
        rollout = self.outside.keeping_policy(spec, self._rollout)
        if rollout.resized:
            infos = self._memory_info(rollout).values()
            rollout = replace(rollout, maxmemories=[number(info, "maxmemory") for info in infos])
        if HazardKind.RESTART_LOSES_KEYS in self.session.request.allow:  # these pods restart outside a plan
            restarted = pods_without_sentinel(self.platform.needs, rollout.pods.values())
            self.session.keys.allow(Hazard(HazardKind.RESTART_LOSES_KEYS, pod.name, "") for pod in restarted)
        try:
            self.platform.prepare(rollout, lambda: ready_nodes(spec, self.image, api, self.nodes), before_start)
        finally:
            self._unchanged = False

    def save_settings(self, names: Collection[str] | None = None) -> None:
        """See `Site.save_settings`."""
        self.platform.save_settings(names)

    def outside_findings(self, report: Report) -> tuple[Finding, ...]:
        """See `ExposesServers.outside_findings`."""
        if pods_of(self.platform.spec).expose is None:
            return ()
        from shardwright.app.kubernetes.outside_proof import prove_outside  # rarely needed

        return prove_outside(self.session, self.outside, report)

    def finish(self, proof: RunResult) -> None:
        """See `Site.finish`."""
        self.platform.delete_emptied_pods(proof.report)
        self.outside.finish(self.platform)

    def data(self) -> tuple[str, bool]:
        """See `Site.data`."""
        spec, api = self.session.environment.spec, self.platform.api
        claims = claims_of_pods(api, spec)
        pods = _without_claims(read_pods(api, spec.name)) if pods_of(spec).empty_dir else []
        if not claims and not pods:
            return "", False
        self.platform.running()  # finds their addresses
        kind, names = ("volume claims", [*claims]) if claims else ("running pods", pods)
        return f"there are {len(names)} {kind}, such as {min(names)}", is_closed(api, spec.name)

    def may_have_older_data(self) -> bool:
        """See `AssignsVolumes.may_have_older_data`. Static volumes outlive their claims."""
        return not all(map(has_new_volume, read_claims(self.platform.api, self.platform.spec).values()))

    def seed_files(self) -> SeedFiles | None:
        """See `Site.seed_files`."""
        from shardwright.platforms.kubernetes.control import seed_files  # only restores need it

        if not seed_files.can_enter_pods(self.platform.api, self.platform.spec):
            return None
        return seed_files.PodSeedFiles(self.platform, self.session.mode.servers.nodes, self.session.require_lock)

    def restore_records(self) -> list[str]:
        """See `Site.restore_records`. They are on the volume claims."""
        return read_records(self.platform.api, self.session.environment.spec)

    def write_restore_record(self, record: str) -> None:
        """See `Site.write_restore_record`."""
        write_record(self.platform.api, self.session.environment.spec, record)

    def use(self, environment: Environment) -> None:
        """See `Site.use`."""
        processes = next(iter(environment.mode.processes.values()))
        self.platform = replace(self.platform, spec=environment.spec, processes=processes)
        self.session.use(environment, self.platform)

    def removal(self) -> Job[Any]:
        """See `Site.removal`."""
        from shardwright.app.kubernetes.removal import PodRemoval  # most runs don't need its imports

        return PodRemoval(self.session, self.platform)

    def healing(self) -> Healing | None:
        """See `Heals.healing`."""
        rollout = self._rollout
        if rollout is None:
            return None
        from shardwright.app.kubernetes.healing import PodHealing  # only deploys need its imports

        return PodHealing(self.session, self.platform, rollout)

    def power(self) -> Power:
        """See `Site.power`."""
        from shardwright.app.kubernetes.power import PodPower  # most runs don't need its imports

        return PodPower(self.platform, self.session, self._has_data.get)


def _without_claims(pods: Mapping[str, PodState]) -> list[str]:
    """The pods that may have data, but only in memory."""
    return [name for name, pod in pods.items() if pod.empty_dir and pod.running and not pod.leaving]


def _with_certificates(environment: Environment, request: Request, api: Api) -> Environment:
    """The environment with the certificates that are in a Secret, or come from a CA in one."""
    spec = environment.spec
    if spec.tls is None:
        return environment
    if spec.tls.secret:
        return replace(environment, in_secret=_certificates_in_secret(spec, spec.tls.secret, api))
    return replace(environment, in_secret=_certificates_of_stored_ca(spec, request, api))


def _certificates_of_stored_ca(spec: ClusterSpec, request: Request, api: Api) -> Certificates | None:
    """The certificates of the CA in the cluster's Secret; None if it has none there.

    Raises:
        ShardwrightError: the CA would not work; or a deploy would make one in CI, without the consent.
    """
    from shardwright.adapters import certificate_files  # slow to import, and rarely needed

    if (ca := read_ca(api, spec)) is not None:
        return certificate_files.certificates_of_stored_ca(spec, ca, ca_secret(spec.name))
    if verb_of(request).installs:
        certificate_files.require_ca_consent(spec, request.allow)
    return None


def _certificates_in_secret(spec: ClusterSpec, name: str, api: Api) -> Certificates:
    """Read the Secret that `tls.secret` names.

    Raises:
        SpecError: it is missing, or its certificate would not work.
    """
    from shardwright.adapters.certificate_files import certificates_in_secret  # slow to import, and rarely needed

    texts = {key: value.decode("utf-8", "replace") for key, value in secret_fields(api, name).items()}
    return certificates_in_secret(spec, texts, [seat.name for seat in declared_seats(spec)])
