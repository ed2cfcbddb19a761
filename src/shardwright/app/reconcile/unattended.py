"""`deploy_unattended`: the stages of every deploy, and two more that replace the eyes of a person."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field, replace

from shardwright.app.data_safety import recovery
from shardwright.app.deploy.stages import Deploy
from shardwright.app.down_members import skip_down_members
from shardwright.app.environment import Environment
from shardwright.app.front_end import FrontEnd
from shardwright.app.kubernetes.healing import PodHealing
from shardwright.app.kubernetes.new_ca import follow_new_ca
from shardwright.app.open_session import open_session
from shardwright.app.reconcile.backoff import Backoff
from shardwright.app.reconcile.empty_start import refuse_empty_start, volume_names
from shardwright.app.reconcile.schedule import PRIMARY, REPLICA, WATCHING, Member
from shardwright.app.request import Request
from shardwright.app.run import run_stages
from shardwright.app.run_changes import made_changes
from shardwright.app.session import Session, warn_on_stderr
from shardwright.errors import LeaseHeld, LoginRefused, ShardwrightError
from shardwright.members.run_context import RunContext
from shardwright.model.consent import hazards_of
from shardwright.model.edit import Aspect
from shardwright.model.progress import Progress
from shardwright.model.report import Finding, Report
from shardwright.model.run import Command
from shardwright.model.spec_change import ChangeList
from shardwright.platforms.kubernetes.control.client.api import Api
from shardwright.platforms.kubernetes.control.failures.pod_problems import silent_pods
from shardwright.platforms.kubernetes.control.platform import FailedRolls, KubernetesPlatform
from shardwright.platforms.kubernetes.control.pods.watch_pods import read_pods
from shardwright.platforms.kubernetes.control.records.secrets import deployed_password
from shardwright.platforms.kubernetes.control.storage.volumes import read_claims
from shardwright.platforms.kubernetes.pod_names import declared_seats
from shardwright.platforms.kubernetes.pods import PodState
from shardwright.spec.model import ClusterSpec

REPAIR_EVERY = 10.0
"""Seconds between two looks while the deploy waits for pods."""


class Postponed(Exception):
    """The deploy has changed nothing, and gives way to pods that are still changing."""


@dataclass(frozen=True, slots=True)
class Deployed:
    """The report of a deploy, its steps in words, the names of its PersistentVolumes, and the pods as it proved them."""

    report: Report
    changes: tuple[str, ...]
    volumes: frozenset[str]
    pods: frozenset[Member]
    listing: ChangeList = ChangeList()


def deploy_unattended(
    environment: Environment,
    allowed: tuple[str, ...],
    progress: Progress,
    *,
    volumes: Collection[str],
    quiet_pods: Collection[str] | None,
    look_again: Callable[[float], object],
    repair: Callable[[ShardwrightError], object],
    failed_rolls: FailedRolls,
    is_awaited: bool,
) -> Deployed:
    """Run a deploy that also spreads the primaries evenly. It writes no reports.

    Args:
        environment: the spec as loaded.
        allowed: the hazards that it may take.
        progress: receives progress events.
        volumes: the PersistentVolumes at the last proof.
        quiet_pods: the IDs of the running pods that were quiet long enough; None to deploy whatever they do.
        look_again: asks for another deploy after so many seconds, so that this one holds up no repair meanwhile.
        repair: is called with an error after which this spec can't make the repairs: see `repair_as_deployed`.
        failed_rolls: those of earlier deploys. This one adds its own.
        is_awaited: see `RunFacts`.

    Raises:
        ShardwrightError: the deploy was refused, or has failed.
        Postponed: other pods run by now.
    """
    deploy = None
    try:
        with _opened(environment, allowed, progress, volumes) as deploy:
            deploy.quiet_pods, deploy.look_again, deploy.is_awaited = quiet_pods, look_again, is_awaited
            session, api = deploy.session, deploy.api
            assert isinstance(session.platform, KubernetesPlatform)
            session.platform.failed_rolls = failed_rolls
            report = run_stages(session, (lambda _: deploy.run(),)).report
            assert report is not None
            changes = (*(text for _, text in session.platform.changes()), *session.steps.words)
            spec = environment.spec
            claims, pods = read_claims(api, spec), _proved_pods(api, spec, report)
            return Deployed(report, changes, volume_names(claims), pods, made_changes(session))
    except ShardwrightError as error:
        if deploy is None or deploy.needs_deployed_spec:
            repair(error)
        raise


def repair_as_deployed(
    load: Callable[[], Environment | None],
    allowed: tuple[str, ...],
    progress: Progress,
    volumes: Collection[str],
    error: ShardwrightError,
) -> None:
    """Make the repairs with the spec of the last deploy, which `load` gives if it is known. A failure is only a warning.

    That spec is not deployed again: a later one may have changed the servers since, and failed.

    Raises:
        LeaseHeld: the repairs were not tried, and are still due.
    """
    with _warning_of(warn_on_stderr, "the repairs with the cluster.yml of the last deploy have failed", but=error):
        if (environment := load()) is not None:
            with _opened(environment, allowed, progress, volumes) as deploy, deploy.session.locked():
                deploy.repair_only(error)


@contextmanager
def _opened(
    environment: Environment, allowed: tuple[str, ...], progress: Progress, volumes: Collection[str]
) -> Iterator[_UnattendedDeploy]:
    request = Request(Command.DEPLOY, allow=allowed, rebalance_primaries=environment.spec.mode.sharded)
    with open_session(environment, request, FrontEnd(progress=progress, records=False)) as session:
        platform = session.platform
        assert isinstance(platform, KubernetesPlatform)
        repairs = Repairs(session)
        platform.unattended, platform.while_waiting = True, repairs.make_if_due
        yield _UnattendedDeploy(session, api=platform.api, volumes=volumes, repairs=repairs)


@contextmanager
def _warning_of(warn: Callable[[str], object], text: str, *, but: ShardwrightError) -> Iterator[None]:
    try:
        yield
    except LeaseHeld:
        raise
    except ShardwrightError as failure:
        if failure.code != but.code or hazards_of(failure) != hazards_of(but):  # else it is that refusal again
            warn(f"{text}: {failure.message} [{failure.code}]")


@dataclass(kw_only=True)
class _UnattendedDeploy(Deploy):
    """See `deploy_unattended`."""

    api: Api
    volumes: Collection[str]
    repairs: Repairs
    quiet_pods: Collection[str] | None = None
    look_again: Callable[[float], object] = id
    needs_deployed_spec: bool = False

    @property
    def is_unattended(self) -> bool:
        return True

    def install(self) -> None:
        refuse_empty_start(self.api, self.volumes, self.session)
        try:
            super().install()
        except ShardwrightError as error:
            # Nobody may look for days.
            if error.code != "lock-lost":
                self._repair_despite(error)
            raise

    def repair_only(self, error: ShardwrightError) -> None:
        """Look at the pods, and make the repairs, as if this spec were refused."""
        cluster = self.session.environment.spec.name
        if self.api.get("ConfigMap", cluster) is None and not read_pods(self.api, cluster):
            return  # it was removed, to be deployed in another way
        refuse_empty_start(self.api, self.volumes, self.session)
        with _warning_of(self.session.warn, "the cluster.yml of the last deploy is refused, too", but=error):
            skip_down_members(self.session)
            self.session.site.inspect()
        self._repair_despite(error, is_blocked=True)

    def survey(self) -> None:
        self.repairs.make()  # first, because the volume of a broken pod may take minutes to read
        super().survey()

    def _repair_despite(self, error: ShardwrightError, *, is_blocked: bool = False) -> None:
        """Make the repairs of the plan. They bring no part of the edit that is refused, waits or has failed."""
        healing = self.healing()
        if not isinstance(healing, PodHealing):  # there is no plan
            return
        edit, repairs = healing.rollout.edit, healing.rollout.repairs
        self.needs_deployed_spec = repairs.needs_deployed_spec
        is_refused = is_blocked or bool(healing.rollout.refusals)
        takes_new_files, has_old_password = not is_refused and self.files_refused is False, False
        if copies := edit.first(Aspect.LAYOUT):
            self._use_replicas(copies.old)
        if is_refused:
            self.repairs.follow_new_ca()
        with _warning_of(self.session.warn, "the replacement of lost members has failed", but=error):
            self.needs_deployed_spec |= self._removes_password(error)
            if repairs.reaches_servers and edit.touches(Aspect.PASSWORD):
                has_old_password = self._use_deployed_password()
            # Only then has the deploy not come through these two stages, or could not log in.
            has_missed_stages = is_refused or has_old_password
            if has_missed_stages and repairs.replaces_members and (healing.has_lost_members or repairs.objects):
                super().survey()
                self.replace_lost_members()
        # No server may start while the user has to choose its copy, or while older files have to go aside.
        is_decided = self.recovery.plan.refusal is None
        may_start = is_decided and not any(one.aside or one.is_pending for one in self.recoveries)
        with _warning_of(self.session.warn, "a deleted object was not created again", but=error):
            self.session.require_lock()
            healing.restore_objects(
                with_sets=may_start,
                before_new_secret=self.prepare_running_servers if takes_new_files else None,
            )
        if repairs.reaches_servers:
            self.repairs.make(is_blocked=is_decided)

    def _removes_password(self, error: ShardwrightError) -> bool:
        """Such a spec also lacks the servers' users and their Secret. If that is deleted, only the servers can tell."""
        spec = self.session.environment.spec
        if spec.security.password is not None:
            return False
        return isinstance(error, LoginRefused) or deployed_password(self.api, spec.name) is not None

    def _use_replicas(self, replicas: int) -> None:
        """Go on with the servers and Sentinels that exist."""
        environment = self.session.environment
        assert environment.spec.sentinel is not None
        count = max(3, 1 + replicas)
        sentinel = replace(environment.spec.sentinel, count=count, quorum=count // 2 + 1)
        spec = replace(environment.spec, replicas=replicas, sentinel=sentinel)
        self.session.site.use(replace(environment, spec=spec, seats=None))

    def _use_deployed_password(self) -> bool:
        """Go on with the password of the pods, unless this run has written the new one. Returns whether it does."""
        environment = self.session.environment
        spec, deployed = environment.spec, deployed_password(self.api, environment.spec.name)
        if deployed is None or deployed == spec.security.password:
            return False
        security = replace(spec.security, password=deployed, previous=None, retired=None)
        self.session.site.use(replace(environment, spec=replace(spec, security=security)))
        return True

    def converge(self) -> None:
        if self.quiet_pods is not None:
            _give_way(self.api, self.quiet_pods, self.session)
        super().converge()

    def deploy_servers(self, context: RunContext, findings: Sequence[Finding]) -> None:
        super().deploy_servers(replace(context, look_again=self.look_again), findings)


def _proved_pods(api: Api, spec: ClusterSpec, report: Report) -> frozenset[Member]:
    roles = {row.node: REPLICA for shard in report.shards for row in shard.replicas}
    roles |= {shard.primary.node: PRIMARY for shard in report.shards if shard.primary is not None}
    members = set()
    for pod in read_pods(api, spec.name).values():
        if pod.name in report.missing:
            members.add(Member(pod.name, pod.shard, pod.uid, running=False, ready=False))
        elif pod.name in roles or pod.serverless:
            members.add(Member(pod.name, pod.shard, pod.uid, True, True, roles.get(pod.name, WATCHING)))
        elif report.missing:  # a new server, which gets its slots when all members are back
            members.add(Member(pod.name, pod.shard, pod.uid, True, False, PRIMARY))
    return frozenset(members)


def _give_way(api: Api, quiet_pods: Collection[str], session: Session) -> None:
    """The deploy may have waited for a pod. If a drain waits for the same one, it evicts the next now."""
    if any(session.platform.changes()) or session.steps.passwords_changed:
        return
    pods = read_pods(api, session.environment.spec.name).values()
    if {pod.uid for pod in pods if pod.running and not pod.leaving} != set(quiet_pods):
        raise Postponed


@dataclass(slots=True)
class Repairs:
    """The repairs of one deploy. They need its lock, and no consent.

    Without a consent, a deploy goes on only when all pods run. Unattended, a pod may stay down for days.
    """

    session: Session
    _last_look: float = 0.0
    _failures: Backoff = field(default_factory=lambda: Backoff(first=REPAIR_EVERY))

    def make(self, *, is_blocked: bool = False) -> None:
        """If a pod is down or the deploy is blocked, let empty servers join. A failure is only a warning."""
        session, platform = self.session, self._platform
        try:
            pods = self._look()
            down = silent_pods([seat.name for seat in declared_seats(platform.spec)], pods)
            if (down or is_blocked) and any(pod.answers and not pod.ready for pod in pods.values()):
                platform.look_at(pods)
                recovery.promote_orphans(session)
                with session.context() as context:
                    session.environment.mode.rejoin(context)
        except ShardwrightError as error:
            session.warn(f"a repair beside a pod that is down has failed: {error.message} [{error.code}]")
            self._failures.failed(platform.clock.now())
        else:
            self._failures.reset()
        self._last_look = platform.clock.now()

    def follow_new_ca(self) -> None:
        """A new CA must not wait for a refused spec: no new pod could join meanwhile. A failure is only a warning."""
        try:
            follow_new_ca(self.session, self._platform)
        except ShardwrightError as error:
            self.session.warn(f"{error.message} [{error.code}]")

    def make_if_due(self) -> None:
        """Like `make`, at most once in `REPAIR_EVERY` seconds, and ever less often while it fails for the same pods."""
        now = self._platform.clock.now()
        if now - self._last_look < REPAIR_EVERY:
            return
        if not self._failures.is_over(now):
            self._last_look = now
            with suppress(ShardwrightError):  # the next repair warns of it
                self._look()
        if self._failures.is_over(now):
            self.make()

    def _look(self) -> Mapping[str, PodState]:
        pods = read_pods(self._platform.api, self._platform.spec.name)
        self._failures.notice(frozenset(pod.uid for pod in pods.values()))
        return pods

    @property
    def _platform(self) -> KubernetesPlatform:
        assert isinstance(self.session.platform, KubernetesPlatform)
        return self.session.platform
