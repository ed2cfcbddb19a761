"""`PodSite`: the `Site` of a cluster on Kubernetes, reached through the API server."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass, replace
from datetime import datetime
from functools import cached_property, partial
from typing import TYPE_CHECKING, Any

from shardwright.adapters.clock import RealClock
from shardwright.app.down_members import skip_down_members
from shardwright.app.environment import Environment
from shardwright.app.front_end import FrontEnd
from shardwright.app.job import Job
from shardwright.app.kubernetes.member_identity import with_member_identity, with_sidecar_login
from shardwright.app.kubernetes.new_ca import follow_new_ca, with_new_ca
from shardwright.app.kubernetes.nodes import export_has_data, ready_nodes, unready_nodes, with_engine_image
from shardwright.app.kubernetes.outside import Outside, refuse_unnamed_hosts
from shardwright.app.kubernetes.skipped_pods import SkippedPods, restart_text
from shardwright.app.request import Request
from shardwright.app.sentinel_consent import check_sentinels
from shardwright.app.session import NewSession, Session
from shardwright.app.shared_ca import shared_ca_hazards
from shardwright.app.sidecar_password import needs_sidecar_password
from shardwright.app.site import AssignsVolumes, ExposesServers, Heals, OffersRoll, Schedules
from shardwright.app.verbs import verb_of
from shardwright.errors import PlanError, ShardwrightError
from shardwright.members.replication.control.read_info import read_info
from shardwright.model.consent import require_allowed
from shardwright.model.deploy_stage import DeployStage
from shardwright.model.disk import Disk
from shardwright.model.edit import Aspect
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.key_record import read_record
from shardwright.model.placement import PlaceForecast, SurvivalChange
from shardwright.model.plan import Hazard
from shardwright.model.process import server_of
from shardwright.model.refusals import as_one, collected
from shardwright.model.report import Finding, Report
from shardwright.model.run import Command
from shardwright.model.seat import Seat
from shardwright.modes.mode import RunResult
from shardwright.platforms.kubernetes.control.client.api import Api, if_allowed
from shardwright.platforms.kubernetes.control.client.kubeconfig import login
from shardwright.platforms.kubernetes.control.failures.down_pods import Skips
from shardwright.platforms.kubernetes.control.failures.lost_nodes import lost_nodes
from shardwright.platforms.kubernetes.control.failures.pod_problems import silent_pods
from shardwright.platforms.kubernetes.control.own_objects import is_name_taken
from shardwright.platforms.kubernetes.control.platform import KubernetesPlatform
from shardwright.platforms.kubernetes.control.pods.watch_pods import read_pods
from shardwright.platforms.kubernetes.control.records.kept_images import with_deployed_patch
from shardwright.platforms.kubernetes.control.records.lease import LeaseLock
from shardwright.platforms.kubernetes.control.records.password_record import with_rotations
from shardwright.platforms.kubernetes.control.records.secrets import secret_fields
from shardwright.platforms.kubernetes.control.records.stored_ca import ca_secret, read_ca
from shardwright.platforms.kubernetes.control.rollout.executor import RolloutRun
from shardwright.platforms.kubernetes.control.rollout.interim_secrets import secret_with_users
from shardwright.platforms.kubernetes.control.storage.restores import (
    claims_of_pods,
    is_closed,
    read_records,
    write_record,
)
from shardwright.platforms.kubernetes.control.storage.volumes import read_claims
from shardwright.platforms.kubernetes.image_change import listpack_warnings
from shardwright.platforms.kubernetes.manifests import tls_secret
from shardwright.platforms.kubernetes.memory_change import lower_limit, refuse_outgrown
from shardwright.platforms.kubernetes.nodes import NodeImage
from shardwright.platforms.kubernetes.plan import Rollout
from shardwright.platforms.kubernetes.pod_names import declared_names, pods_of, set_of
from shardwright.platforms.kubernetes.pod_resources import require_room
from shardwright.platforms.kubernetes.pods import PodState
from shardwright.platforms.kubernetes.volumes import has_new_volume, pods_with_data
from shardwright.ports import Supervisor
from shardwright.server.load import ServerLoad
from shardwright.server.replies import number
from shardwright.server.users import UserLines

if TYPE_CHECKING:
    from shardwright.app.kubernetes.disks import Volumes
    from shardwright.app.site import DataShell, Healing, OptionalRoll, Power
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
            spec = with_deployed_patch(api, with_rotations(api, outside.read(spec)))
            if not kube.name_taken and if_allowed(lambda: is_name_taken(api, environment.spec.name)):
                spec = replace(spec, kubernetes=replace(pods_of(spec), name_taken=True))
            spec = with_member_identity(api, spec, installs=verb.installs)
            if needs_sidecar_password(spec, command):
                spec = with_sidecar_login(api, spec, verb)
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
            writes_files=verb.installs,
            allowed=request.allow,
            certificates=environment.certificates if connects else None,
            unready=lambda: unready_nodes(spec, image, api, nodes),
            progress=progress,
        )
        session = new_session(replace(environment, places=platform.places), platform)
        platform.skips = Skips(lambda: {seat.name for seat in session.down}, partial(_skip_again, session))
        yield PodSite(session, platform, image, nodes, outside)
    finally:
        api.close()


def _skip_again(session: Session) -> None:
    session.down = frozenset()
    skip_down_members(session)


@dataclass
class PodSite(AssignsVolumes, ExposesServers, Heals, OffersRoll, Schedules):
    """See `Site`. It adds the servers' answers to the platform's plan.

    `image` is that of the bundled engine; None if `cluster.yml` names another.
    """

    session: Session
    platform: KubernetesPlatform
    image: NodeImage | None
    nodes: Connections | None
    outside: Outside

    @property
    def _deploy(self) -> RolloutRun:
        assert self.platform.deploy is not None, "inspect first"
        return self.platform.deploy

    @property
    def _unwritten(self) -> Rollout | None:
        """The plan of the last inspection, as long as it describes the pods."""
        deploy = self.platform.deploy
        return deploy.rollout if deploy is not None and not deploy.is_written else None

    def inspect(self) -> None:
        """See `Site.inspect`."""
        environment, request = self.session.environment, self.session.request
        if (spec := self.outside.read(environment.spec)) != environment.spec:
            environment = _with_certificates(replace(environment, spec=spec), request, self.platform.api)
            self.platform.spec, self.platform.certificates = spec, environment.certificates
            self.session.use(environment, self.platform)
        if request.plan is not None or request.out is not None:
            self.outside.require_deployed(spec)
        refusals: list[ShardwrightError] = []
        with collected(refusals):
            refuse_unnamed_hosts(spec, self.platform.needs, environment.in_secret)
        rollout = self.platform.plan().rollout
        refusals += rollout.refusals
        self.session.announcements.give(
            listpack_warnings(rollout.snapshot.servers, pods_of(rollout.blueprint.spec).image)
        )
        if not any(rollout.snapshot.trusted_cas):
            with collected(refusals):
                require_allowed(shared_ca_hazards(self.session), request.allow, "the deploy")
        for pod in rollout.without_sentinel if not request.restart else ():
            text = f"{pod.name} gets its Sentinel only by a restart, and this run may restart nothing"
            refusals.append(PlanError("option-refused", text, hint="leave out restart=no"))
        with collected(refusals):
            self._refuse_outgrown_limit(rollout)
        running = [pod for pod in rollout.snapshot.pods.values() if pod.running]
        # Beside a server that runs, a later stage asks.
        if not refusals and running and all(pod.serverless for pod in running) and rollout.rewrites_servers:
            self.platform.look_at(rollout.snapshot.pods)
            refusals += check_sentinels(self.session)
        if refusals:
            self._deploy.rollout = replace(rollout, refusals=refusals)
            raise as_one(refusals)

    def _refuse_outgrown_limit(self, rollout: Rollout) -> None:
        """Once the template has a lower limit on memory, each pod that is made again gets it."""
        spec = self.platform.spec
        if not any(lower_limit(spec, pod) for pod in rollout.resized):
            return
        loads = {pod: ServerLoad.of(info) for pod, info in self._memory_info(rollout.snapshot.pods).items()}
        answering = {name for name, pod in rollout.snapshot.pods.items() if pod.answers}
        held = {change.manifest.name for change in rollout.before_restarts}
        early = {name for name in self.platform.skips.living(rollout.blueprint.awaited) if set_of(name) not in held}
        refuse_outgrown(spec, loads, early - answering)

    def _memory_info(self, pods: Mapping[str, PodState]) -> dict[PodState, Mapping[str, str]]:
        """The fields of `INFO` about memory and keys, of each server that answers."""
        names = self.platform.skips.living(name for name, pod in pods.items() if pod.answers and not pod.serverless)
        self.platform.look_at(pods)
        places = self.platform.places
        seats = [seat for seat in places.seats if seat.name in names and seat.name in places.endpoints]
        with closing(self.session.transport()) as transport:
            infos = read_info(transport, seats, "memory", "keyspace")
        return {pods[seat.name]: info for seat, info in infos.items()}

    def forecast(self) -> tuple[PlaceForecast, ...]:
        """See `Site.forecast`."""
        LeaseLock(self.platform.api, self.platform.clock, self.platform.spec.name).refuse_other_run()
        namespace = self.platform.api.namespace
        try:
            self.inspect()
        except PlanError as refusal:
            nodes: Sequence[PlaceForecast] = ()
            with suppress(ShardwrightError):  # the refusal explains it
                nodes = self.platform.unready()
            objects = PlaceForecast(namespace, refusals=(refusal,))
            if (refused := self._unwritten) is not None:
                objects = replace(objects, changes=tuple(refused.lines()), edit=refused.edit)
            return (*nodes, objects)
        rollout, skipped = self._deploy.rollout, SkippedPods(self.session, self.platform)
        returned = skipped.returned(rollout.snapshot.pods.values())
        for pod in returned:
            self.session.stopping |= {*skipped.processes_of(Seat(pod.name, pod.node))}
        self.session.announcements.give([*rollout.blueprint.classes.findings()])
        objects = PlaceForecast(namespace, (*map(restart_text, returned), *rollout.lines()))
        if self.session.request.diff:
            changes = rollout.snapshot.changes(rollout.blueprint.final)
            objects = replace(objects, diffs=tuple(diff for change in changes for diff in change.diffs()))
        return (*self.platform.unready(), with_new_ca(self.session, self.platform, objects))

    def rewriting(self) -> tuple[Seat, ...]:
        """See `Site.rewriting`. Servers that `cluster.yml` no longer declares still hold data, so they count.

        Those on lost nodes do not. They can't confirm a new password, and the pods that replace them read the new files.
        Nor do those without a Service, which can't be reached.
        """
        rollout, running = self._deploy.rollout, self.platform.look_running()
        if not rollout.rewrites_servers:
            return ()
        reached = self.platform.places.endpoints.keys() - {member.name for member in rollout.snapshot.lost}
        return tuple(seat for seat in running if seat.name in reached and seat not in self.session.down)

    def catch_up(self) -> None:
        """See `Site.catch_up`."""
        if follow_new_ca(self.session, self.platform):
            skip_down_members(self.session)  # the living members could not be asked before
            self.inspect()
        skipped = SkippedPods(self.session, self.platform)
        if returned := skipped.returned(self._deploy.rollout.snapshot.pods.values()):
            skipped.restart(returned)
            self.inspect()

    def switches_together(self) -> bool:
        """See `Site.switches_together`. Ports can't change, and each pod has its own list of modules."""
        return bool(self._deploy.rollout.blueprint.appendonly)

    def expected_supervisor(self) -> Supervisor | None:
        """See `Site.expected_supervisor`."""
        rollout = self._unwritten
        if rollout is None or not rollout.changes or not rollout.all_run:
            return None
        if rollout.edit.hides_servers or rollout.edit.touches(Aspect.LAYOUT):  # the plan would be for other pods
            return None
        restarted = {pod.name for pod in rollout.without_sentinel}  # `prepare` does that, before any plan
        restarts = {name: why for name, why in rollout.restarts.items() if name not in restarted}
        return self.platform.supervisor_after(restarts)

    def awaiting_engine(self) -> list[Seat]:
        """See `Site.awaiting_engine`. From then on, each eviction gives a server the new image."""
        names = self._unwritten.awaiting_image() if self._unwritten is not None else ()
        running = self.platform.running() if names else ()
        return [seat for seat in running if seat.name in names and seat not in self.session.down]

    def new_processes(self) -> set[str]:
        """See `Site.new_processes`."""
        skipped = SkippedPods(self.session, self.platform)
        if self.platform.deploy is None:
            return set()
        rollout = self.platform.deploy.rollout
        names = {seat.name for name in rollout.new for seat in skipped.processes_of(Seat(name, name))}
        for pod in rollout.without_sentinel:  # its server keeps its data
            names |= {seat.name for seat in skipped.processes_of(Seat(pod.name, pod.node))} - {pod.name}
        return names

    def survival_change(self) -> SurvivalChange | None:
        """See `Schedules.survival_change`."""
        from shardwright.app.kubernetes.survival import survival_change  # only deploys need its imports

        return survival_change(self.session, self.platform.api, self._deploy.rollout)

    def down_members(self) -> Mapping[Seat, str]:
        """See `Site.down_members`."""
        return SkippedPods(self.session, self.platform).down()

    def needs_survey(self) -> bool:
        """See `Site.needs_survey`. It asks only if no inspection is current, or to find the servers' addresses."""
        api, spec = self.platform.api, self.platform.spec
        if (rollout := self._unwritten) is not None:
            pods, claims, cut_off = rollout.snapshot.pods, rollout.snapshot.claims, bool(rollout.snapshot.lost)
        else:
            pods, claims, nodes = read_pods(api, spec.name), read_claims(api, spec), lost_nodes(api)
            cut_off = any(pod.node in nodes or not pod.ready for pod in pods.values())
        with_data = pods_with_data(spec.name, claims) or _without_claims(pods)
        if not with_data:
            return False
        if not (cut_off or silent_pods((*with_data, *pods), pods) or self._has_new_starts(pods.values())):
            return False
        self.platform.look_at(pods)
        return True

    def _has_new_starts(self, pods: Iterable[PodState]) -> bool:
        """Whether a server has started since the record of the last deploy. Its guard may have kept files aside."""
        starts = [datetime.fromisoformat(pod.started).timestamp() for pod in pods if pod.started]
        records = filter(None, map(read_record, self.platform.key_records())) if starts else ()
        return any(max(starts) >= record.written for record in records)

    @cached_property
    def _volumes(self) -> Volumes:
        from shardwright.app.kubernetes.disks import Volumes  # most runs don't need its imports

        return Volumes(self.platform, self.session)

    def disks(self, stopped: Collection[Seat]) -> Mapping[Seat, Disk]:
        """See `Site.disks`."""
        return self._volumes.read(stopped)

    def set_aside(self, seats: Collection[Seat], *, with_identity: bool = False) -> None:
        """See `Site.set_aside`."""
        if seats:
            self._volumes.set_aside([seat.name for seat in seats], with_identity=with_identity)

    def mark_disks(self, seats: Collection[Seat], mark: DiskVerb, verdicts: Sequence[str] = ()) -> None:
        """See `Site.mark_disks`."""
        self._volumes.mark([seat.name for seat in seats], mark, verdicts)

    def data_shell(self, seat: Seat) -> DataShell:
        """See `Site.data_shell`."""
        from shardwright.app.kubernetes.disks import PodDataShell  # most runs don't need its imports

        return PodDataShell(self.platform, seat)

    def accept_logins(self, lines: UserLines) -> None:
        """See `Site.accept_logins`."""
        self.platform.writer.apply(secret_with_users(self.platform.api, self._deploy.rollout.changes, lines))

    def prepare(self, before_start: Callable[[], object] = tuple) -> None:
        """See `Site.prepare`."""
        self.session.enter(DeployStage.START)
        prepare_nodes: Callable[[], Iterable[str]]
        prepare_nodes = partial(ready_nodes, self.platform.spec, self.image, self.platform.api, self.nodes)
        self._deploy.end_killed_trial()
        if self._deploy.rollout.policy_trial is not None and not export_has_data(self.platform.spec, self.nodes):
            self._deploy.try_policy(prepare_nodes)
            prepare_nodes = tuple  # that is done
        if pods_of(self.platform.spec).expose is not None:
            self.outside.create(self.platform, self._deploy.rollout)
            self.inspect()  # the ConfigMap and the certificate need the addresses
        rollout = self._deploy.rollout
        infos = self._memory_info(rollout.snapshot.pods).values() if rollout.resized else ()
        if HazardKind.RESTART_LOSES_KEYS in self.session.request.allow:  # these pods restart outside a plan
            restarted = rollout.without_sentinel
            self.session.keys.allow(Hazard(HazardKind.RESTART_LOSES_KEYS, pod.name, "") for pod in restarted)
        self._deploy.start([number(info, "maxmemory") for info in infos], prepare_nodes, before_start)

    def save_settings(self, names: Collection[str] | None = None) -> None:
        """See `Site.save_settings`."""
        if self.platform.deploy is not None:
            self.platform.deploy.save_settings(names)

    def outside_findings(self, report: Report) -> tuple[Finding, ...]:
        """See `ExposesServers.outside_findings`."""
        if pods_of(self.platform.spec).expose is None:
            return ()
        from shardwright.app.kubernetes.outside_proof import prove_outside  # rarely needed

        return prove_outside(self.session, self.outside, report)

    def finish(self, proof: RunResult) -> None:
        """See `Site.finish`."""
        self._deploy.finish(proof.report)
        if not self.platform.spec.persistence.uses_disk:
            from shardwright.app.kubernetes.retired_files import retire_files  # most runs don't need its imports

            retire_files(self.session, self.platform)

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
        self.platform.spec, self.platform.processes = environment.spec, next(iter(environment.mode.processes.values()))
        self.session.use(environment, self.platform)

    def removal(self) -> Job[Any]:
        """See `Site.removal`."""
        from shardwright.app.kubernetes.removal import PodRemoval  # most runs don't need its imports

        return PodRemoval(self.session, self.platform)

    def healing(self) -> Healing | None:
        """See `Heals.healing`."""
        if self.platform.deploy is None:
            return None
        from shardwright.app.kubernetes.healing import PodHealing  # only deploys need its imports

        return PodHealing(self.session, self.platform, self.platform.deploy.rollout)

    def optional_roll(self, restarted: Collection[Seat], *, asks_hosts: bool, is_preview: bool) -> OptionalRoll:  # noqa: ARG002
        """See `OffersRoll.optional_roll`. No registry is asked before `obtain`."""
        from shardwright.app.kubernetes.optional_roll import pod_roll  # only deploys need its imports

        return pod_roll(self.session, self.platform, restarted)

    def power(self) -> Power:
        """See `Site.power`."""
        from shardwright.app.kubernetes.power import PodPower  # most runs don't need its imports

        return PodPower(self.platform, self.session, self._volumes.has_data.get)


def _without_claims(pods: Mapping[str, PodState]) -> list[str]:
    """The pods that may have data, but only in memory."""
    return [
        name for name, pod in pods.items() if pod.empty_dir and pod.running and not pod.leaving and not pod.serverless
    ]


def _with_certificates(environment: Environment, request: Request, api: Api) -> Environment:
    """The environment with the certificates that are in a Secret, or come from a CA in one.

    Raises:
        ShardwrightError: the Secret of `tls.secret` is missing; a certificate or the CA would not work; or a deploy
            would make a CA in CI, without the consent.
    """
    spec = environment.spec
    if spec.tls is None:
        return environment
    from shardwright.adapters import certificate_files  # slow to import, and rarely needed

    certificates = None
    if spec.tls.secret:
        texts = {key: value.decode("utf-8", "replace") for key, value in secret_fields(api, spec.tls.secret).items()}
        certificates = certificate_files.certificates_in_secret(spec, texts, declared_names(spec))
    elif (ca := read_ca(api, spec)) is not None:
        certificates = certificate_files.certificates_of_stored_ca(spec, ca, ca_secret(spec.name))
    else:
        if verb_of(request).installs:
            certificate_files.require_ca_consent(spec, request.allow)
        in_directory = certificate_files.certificates_of(
            spec, environment.allowed, makes_ca=environment.makes_ca, renews=environment.renews
        )
        assert in_directory is not None
        deployed = if_allowed(lambda: secret_fields(api, tls_secret(spec)))
        certificates = certificate_files.with_deployed_certificate(in_directory, deployed or {})
    return replace(environment, in_secret=certificates)
