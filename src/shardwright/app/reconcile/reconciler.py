"""`reconcile`: the loop that starts deploys.

It plans nothing itself. All that it must remember is in the status, so it may be killed at any time.
"""

from __future__ import annotations

import gc
import threading
import traceback
from collections.abc import Callable, Sequence
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import NoReturn

from shardwright.adapters.clock import RealClock
from shardwright.app.reconcile.backoff import LONGEST_AFTER_REQUEST, Backoff
from shardwright.app.reconcile.backups.backup_watch import BackupWatch
from shardwright.app.reconcile.backups.hooks import restore_first, with_unused_values
from shardwright.app.reconcile.consents import RESTART, Consents, read_bound_consents, restart_may_stand, token_of
from shardwright.app.reconcile.empty_start import volume_names
from shardwright.app.reconcile.ending import Ending, ending_by, ending_of
from shardwright.app.reconcile.endpoints import Vitals, serving
from shardwright.app.reconcile.inputs import Inputs, identity_of
from shardwright.app.reconcile.node_watch import NodeWatch
from shardwright.app.reconcile.observer import Observer
from shardwright.app.reconcile.password_changes import KEEP
from shardwright.app.reconcile.reporter import Log, Reporter
from shardwright.app.reconcile.schedule import Members, Reason, Schedule
from shardwright.app.reconcile.sign_off import Departure, SignOffAccount, read_departure
from shardwright.app.reconcile.tenure import holding, is_deposed
from shardwright.app.reconcile.unattended import Deployed, Postponed, deploy_unattended, repair_as_deployed
from shardwright.errors import ShardwrightError
from shardwright.model.consent import ConsentError, asks_for
from shardwright.model.option_words import CHART_MOUNT
from shardwright.model.progress import Moment, Progress, ProgressEvent, spaced
from shardwright.platforms.kubernetes.control.client.api import Api
from shardwright.platforms.kubernetes.control.client.kubeconfig import login
from shardwright.platforms.kubernetes.control.own_objects import KINDS, protect_objects
from shardwright.platforms.kubernetes.control.platform import FailedRolls
from shardwright.platforms.kubernetes.control.records.kept_images import note_proved_images, note_working_images
from shardwright.platforms.kubernetes.control.records.reconciler_status import (
    ReconcilePhase,
    note_chart,
    require_status,
)
from shardwright.platforms.kubernetes.control.records.stored_ca import store_new_ca
from shardwright.platforms.kubernetes.control.rollout.outdated_pods import is_restart_requested, pending_revisions
from shardwright.platforms.kubernetes.control.rollout.renamed_release import note_release, refuse_renamed
from shardwright.platforms.kubernetes.control.rollout.stopped_sets import read_sets
from shardwright.platforms.kubernetes.control.storage.volumes import read_claims
from shardwright.ports import Clock

READ_EVERY = 5.0
"""Seconds between two looks at the spec, its Secrets, the StatefulSets and the status."""
SHOW_WAIT_EVERY = 15.0
WATCH_EVERY = 1.0


@dataclass(frozen=True, slots=True)
class ReconcileOptions:
    """The spec, the consents as given, the seconds between deploys, and where the endpoints listen (empty: nowhere).

    `keep_old_password` is in seconds.
    """

    file: Path
    allow: Sequence[str]
    interval: float
    listen: str
    keep_old_password: int = KEEP


def reconcile(options: ReconcileOptions, log: Log, new_progress: Callable[[], Progress]) -> NoReturn:
    """Run deploys until the process is interrupted. Each deploy gets its own `Progress`.

    Raises:
        ShardwrightError: the spec names no cluster on Kubernetes, or its status can't be written at the start; or
            another reconciler has taken over (``lock-lost``).
    """
    identity, clock = identity_of(options.file), RealClock()
    with ExitStack() as opened:
        vitals = Vitals(clock.now)
        if options.listen:
            opened.enter_context(serving(options.listen, vitals))
        log_in = partial(login, identity.kubeconfig, identity.context)
        api = opened.enter_context(holding(log_in, identity.namespace, clock, identity.name, log))
        scratch = Path(opened.enter_context(TemporaryDirectory(prefix="shardwright-", ignore_cleanup_errors=True)))
        inputs = Inputs(options.file, identity, api, scratch, options.keep_old_password)
        Reconciler(identity.name, options, api, clock, inputs, vitals, log, new_progress).run()


@dataclass
class Reconciler:
    """The reconciler of one cluster. For the arguments, see `reconcile`."""

    cluster: str
    options: ReconcileOptions
    api: Api
    clock: Clock
    inputs: Inputs
    vitals: Vitals
    log: Log
    new_progress: Callable[[], Progress]

    def __post_init__(self) -> None:
        self._wake = threading.Event()
        self._observer = Observer(self.api, self.clock, self.cluster, self._wake.set)
        mounted = self.options.file.is_relative_to(CHART_MOUNT)
        self._reporter = Reporter(self.api, self.cluster, self.vitals, self.log, mounted=mounted)
        self._sign_off = SignOffAccount(self.api, self.clock, self.cluster, self.log)
        self._nodes = NodeWatch(self.api, self.clock, self._observer)
        self._schedule = Schedule(self.options.interval)
        self._read_at = 0.0
        self._failed_rolls: FailedRolls = {}
        self._lapsed = threading.Event()
        file = self.options.file
        self._backups = BackupWatch(self.api, self.clock, self.cluster, file, self.vitals, self._warn_of_backups)

    def run(self) -> NoReturn:
        """See `reconcile`."""
        note_chart(self.api, self.cluster, require_status(self.api, self.cluster))
        note_release(self.api, self.cluster)
        # A deploy does this too, and reports errors. But after an upgrade, it may be blocked or paused for days.
        with suppress(ShardwrightError):
            protect_objects(self.api, self.cluster, "PersistentVolumeClaim", *KINDS)
        self._status = require_status(self.api, self.cluster)
        self.log(
            f"reconciling {self.cluster}; its status: kubectl describe -n {self.api.namespace} cm {self._status.name}"
        )
        try:
            self._resume()
            threads = {"pods": self._observer.follow_pods, "roles": self._observer.follow_roles, "status": self._watch}
            threads["causes"] = self._observer.follow_causes
            threads["backups"] = self._backups.follow
            if self._status.of_chart and self.options.file.is_relative_to(CHART_MOUNT):
                threads["sign-off"] = self._sign_off.follow
            for name, work in threads.items():
                threading.Thread(target=self._repeat, args=(name, work), name=name, daemon=True).start()
            self._repeat("deploys", self._step)
        except KeyboardInterrupt:
            self._sign_off.take_over()
            departure = read_departure(self.api, self.cluster) if self._status.of_chart else Departure.STOP
            self._reporter.stopped(self._status, departure)
            raise

    def _resume(self) -> None:
        """A drain may just have evicted this reconciler. So if it has no new work, it waits for quiet pods, too.

        A rollback is new work, although its spec was proved: a deploy of another one has begun since. So is a restored
        namespace, whose servers can't find each other without a deploy.
        """
        if self._status.spec != self._status.proved:
            return
        with suppress(ShardwrightError):  # the first deploy reports it
            if self._status.proved == self.inputs.spec_version() and not self._consents(self._status.proved).bound:
                self._observer.environment = environment = self.inputs.load()
                volumes = self._status.volumes
                if volumes and volumes.isdisjoint(volume_names(read_claims(self.api, environment.spec))):
                    return
                self._schedule.inputs = self._status.proved, self.inputs.secrets_as_loaded()
                self._schedule.ended = self.clock.now()
                self._reporter.running("the reconciler has started, and waits until the pods are quiet")

    def _repeat(self, thread: str, work: Callable[[], None]) -> NoReturn:
        last_error, backoff = "", Backoff(longest=LONGEST_AFTER_REQUEST)
        while True:
            self.vitals.beat(thread)
            try:
                work()
                last_error = ""
                backoff.reset()
            except Exception as error:  # whatever it is, the thread must go on
                _raise_interrupt(error)
                if thread == "deploys" and is_deposed(error):
                    raise
                text = str(error) if isinstance(error, ShardwrightError) else traceback.format_exc()
                if text != last_error:
                    self.log(f"{thread}: {text}")
                if thread == "deploys":  # not even the status could be read or written
                    self.vitals.ready = False
                    self._schedule.postponed(self.clock.now())
                last_error = text
                backoff.failed(self.clock.now())
                self.clock.sleep(backoff.pause)  # paces the tries of a thread that never ends

    def _watch(self) -> None:
        self.clock.sleep(WATCH_EVERY)  # paces a thread that never ends
        if self._read_at and self._reporter.watch(self._status, self._current[0], self._observer.faults()):
            self._lapsed.set()

    def _step(self) -> None:
        if self._lapsed.is_set():  # only a deploy brings the proof back, even if the pods return as they were
            self._lapsed.clear()
            self._schedule.pods = None
        if not self._read_at or self.clock.now() - self._read_at >= READ_EVERY:
            self._read()
        if self._reason() is not None:
            self._read()  # it may be paused by now
            if (reason := self._reason()) is not None:
                self._deploy(reason)
                self._read()
                gc.collect()
        self._wake.wait(0.5)
        self._wake.clear()

    def _read(self) -> None:
        self._status = require_status(self.api, self.cluster)
        self._current = self.inputs.spec_version(), self.inputs.secrets_now()
        with suppress(ShardwrightError):  # a deploy reports it in the status
            self._schedule.revisions = pending_revisions(self.api, self.cluster)
        self._read_at = self.clock.now()
        if self._status.paused:
            self._reporter.paused(self._status)
        if self._status.paused or not self._status.phase:  # a new status has another token
            self._schedule.inputs = None
        if self._status.paused and self._current[0] != self._status.proved:
            self.vitals.ready = False

    def _reason(self) -> Reason | None:
        if self._status.paused:
            return None
        members = self._observer.members
        if members is None and self._current == self._schedule.inputs:  # not listed yet; or it may not list them
            members = Members(since=self._schedule.ended + READ_EVERY)
        if self._nodes.has_new_room():
            self._schedule.has_room = True
        node_news = self._nodes.news()
        return self._schedule.reason(self.clock.now(), self._current, members or Members(), node_news=node_news)

    def _consents(self, version: str) -> Consents:
        return read_bound_consents(self.options.allow, token_of(version, self._status.uid, self._status.tokens_used))

    def _deploy(self, reason: Reason) -> None:
        version, before, status = self._current[0], self._observer.members or Members(), self._status
        self.log(f"deploy, because {reason}")
        began = self.clock.now()
        self._schedule.begins(began, reason, before)
        self._nodes.take_news()
        if reason is Reason.INPUTS:
            self.vitals.ready = self.vitals.ready and version == status.proved
        at_once = reason in (Reason.INPUTS, Reason.NODES)
        if at_once or (reason in (Reason.PODS, Reason.ROOM, Reason.TEMPLATE) and not self._schedule.has_failed):
            self._reporter.running(f"a deploy runs, because {reason}", spec=version)
        consents = Consents()
        try:
            consents = self._consents(version)
            deployed = self._attempt(version, consents, None if at_once else before)
            ending = ending_of(deployed, version)
            if deployed.report.servers_healthy:
                ending.fields["passwords"] = self.inputs.passwords.advance()
            if ending.phase is ReconcilePhase.PROVED and status.of_chart:
                note_proved_images(self.api, self.cluster)
        except Postponed:
            return self._postpone("the pods are still changing")
        except ShardwrightError as error:
            _raise_interrupt(error)
            if error.code == "locked":
                return self._postpone(error.message)
            ending = ending_by(self._offering_restarts(error))
        except Exception as error:  # a fault of shardwright; the status must not stay at Running
            _raise_interrupt(error)
            self.log(traceback.format_exc())
            ending = Ending(ReconcilePhase.FAILED, repr(error), hint="report it, with the log of the reconciler")
        self._observer.reconnect()
        self._lapsed.clear()
        inputs = version, self.inputs.secrets_as_loaded()
        if ending.succeeded:
            self._schedule.proved(self.clock.now(), inputs, ending.pods)
            self._schedule.looked(began)
        else:
            # Each trial of the NetworkPolicy makes two pods, and a network rarely changes.
            costly = ending.code == "bus-unprotected"
            after = self._observer.members or Members()
            self._schedule.failed(self.clock.now(), inputs, before, after, ending.changes, costly=costly)
        return self._reporter.ended(status, version, ending, consents)

    def _attempt(self, version: str, consents: Consents, quiet: Members | None) -> Deployed:
        if self._status.of_chart and not self._status.volumes:
            refuse_renamed(self.api, self.cluster, consents.allowed)
        if self._status.of_chart:
            note_working_images(self.api, self.cluster)
        progress = self.new_progress()
        show_wait = spaced(self._reporter.waiting, self.clock.now, SHOW_WAIT_EVERY)

        def tell(event: ProgressEvent) -> None:
            self.vitals.beat("deploys")
            progress(event)
            if event.moment is Moment.WAITING:
                show_wait(event)
                if event.phase == "pods" and self._nodes.has_news(only_to_heal=True):  # they will not come back
                    raise Postponed

        repair = partial(repair_as_deployed, self.inputs.load_deployed, consents.allowed, tell, self._status.volumes)
        try:
            environment = self.inputs.load()
        except ShardwrightError as error:
            repair(error)
            raise
        if self.inputs.spec_version() != version:  # the consents are not for what was just read
            raise Postponed
        # Whoever asks Kubernetes to restart the only server has agreed to that restart.
        if restart_may_stand(environment.spec) and (consents.restarts or is_restart_requested(self.api, self.cluster)):
            consents = consents.with_restart()
        store_new_ca(self.api, environment.spec)
        self._observer.environment = environment
        self._nodes.deploy_begins()
        self._reporter.deploy_finds(self._status, read_sets(self.api, self.cluster), environment.place)
        known = quiet is not None and self._observer.members is not None
        pods = [pod.uid for pod in quiet.pods if pod.running] if quiet is not None and known else None
        restored = restore_first(self.api, self.clock, environment, consents.allowed, tell)
        try:
            deployed = deploy_unattended(
                environment,
                consents.allowed,
                tell,
                volumes=() if restored else self._status.volumes,
                quiet_pods=None if restored else pods,
                look_again=lambda seconds: self._schedule.look_again(self.clock.now() + seconds),
                repair=repair,
                failed_rolls=self._failed_rolls,
                is_awaited=restored or not self.vitals.ready,
            )
        except ConsentError as question:
            # Nobody may answer for days. A password that was replaced in its Secret must end all the same.
            if question.follows_proof:
                self.inputs.passwords.advance()
            raise
        self.inputs.note_deployed()
        return with_unused_values(self.api, environment, deployed)

    def _offering_restarts(self, error: ShardwrightError) -> ShardwrightError:
        environment = self._observer.environment
        if asks_for(error, RESTART) and environment is not None and restart_may_stand(environment.spec):
            return error.amended(hint=f"{error.hint}. Without a token, {RESTART} also allows all later restarts")
        return error

    def _warn_of_backups(self, text: str) -> None:
        self._reporter.event(self._status, "Backups", text, warning=True)

    def _postpone(self, why: str) -> None:
        self._reporter.postponed(why)
        self._nodes.deploy_gave_way()
        self._schedule.postponed(self.clock.now())


def _raise_interrupt(error: BaseException) -> None:
    """If a clean-up fails after a signal, its error takes the signal's place. The process must still end."""
    while error.__context__ is not None:
        error = error.__context__
        if isinstance(error, KeyboardInterrupt):
            raise error
