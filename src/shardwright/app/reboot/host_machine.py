"""`HostMachine`: a host of the spec as the `Machine` of a rolling reboot."""

from __future__ import annotations

import shlex
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial

from shardwright.adapters.clock import RealClock
from shardwright.app.hosts.configure_host import inspect_host
from shardwright.app.hosts.site import HostSite
from shardwright.app.session import Session
from shardwright.engines import Version, VersionRange, identify_binary
from shardwright.errors import ApplyError, PlanError, merged
from shardwright.model.option_words import LOGS_LINE
from shardwright.model.progress import reporting
from shardwright.model.reboot import BootState, Note
from shardwright.model.wording import listed
from shardwright.platforms.hosts.blueprint.model import File
from shardwright.platforms.hosts.changes.actions import EnableInstances
from shardwright.platforms.hosts.changes.plan import changes
from shardwright.platforms.hosts.changes.restarts import start_states
from shardwright.platforms.hosts.control.host_access import HostInspection
from shardwright.platforms.hosts.control.lock import ClusterLock
from shardwright.platforms.hosts.control.rebooter import SECONDS, Rebooter
from shardwright.platforms.hosts.script_errors import subject
from shardwright.platforms.hosts.state.host_questions import script_text
from shardwright.platforms.hosts.state.lacked_rules import unwritten_grants
from shardwright.spec.model import ServiceManager

_DEPLOY_FIRST = "deploy first, then run the same command again"


class HostMachine:
    """See `Machine`. What it does is added to the host's changes, for the record."""

    def __init__(self, session: Session, site: HostSite, host: HostInspection) -> None:
        self._session, self._site, self._host = session, site, host
        self._who = subject(host.spec)
        reconnect = partial(site.connections.reset, host.spec)
        spec, shell = site.access.spec, site.access.shell
        self._rebooter = Rebooter(spec, host.spec, shell, reconnect, RealClock(), session.progress)

    def look(self) -> BootState:
        """See `Machine.look`."""
        return self._rebooter.look()

    def keep(self, note: Note) -> None:
        """See `Machine.keep`."""
        self._rebooter.keep(note)

    def forget(self) -> None:
        """See `Machine.forget`."""
        self._rebooter.forget()

    def needs_reboot(self) -> bool:
        """See `Machine.needs_reboot`."""
        return self._rebooter.needs_reboot()

    def patch(self, *, resumed: bool) -> None:
        """See `Machine.patch`. The command comes before the operations."""
        request, operations = self._session.request, self._site.operations
        with self._doing(f"patch {self._host.spec.name}"):
            if request.run:
                self._rebooter.run(request.run, request.run_wait, resumed=resumed)
            if operations is not None:
                operations.run(self._host.spec, request.run_wait)
        self._renew_lock(rebooted=False)  # the command may have restarted the network

    def engine(self) -> tuple[str, Version]:
        """See `Machine.engine`."""
        if errors := inspect_host(self._session, self._site.access, self._host, needs_consent=False):
            for error in errors:
                if error.code in ("downgrades", "upgrade-path"):  # their hints are about a change of cluster.yml
                    error.hint = "install the running version there again, then run the same command again"
            raise merged(errors, subject="checks")
        blueprint, state = self._host.blueprint_and_state
        if blueprint.manager is ServiceManager.DIRECT:
            text = f"{self._who}: neither systemd nor OpenRC runs its servers, so they would not start after a reboot"
            raise PlanError("reboot-undeployed", text, hint="reboot it by hand, then deploy: that starts them")
        if not state.engine:
            raise PlanError("reboot-undeployed", f"{self._who} has no {blueprint.engine.server}", hint=_DEPLOY_FIRST)
        product, version = identify_binary(state.engine)
        wanted = blueprint.engine
        if product != wanted.product or not VersionRange.parse(wanted.versions).contains(version):
            text = (
                f"{self._who} has {product} {version}, and cluster.yml wants {wanted.product} {wanted.versions}; "
                "it was not rebooted"
            )
            hint = (
                "let engine.version allow both versions, or install the old one again; then run the same command again"
            )
            raise PlanError("reboot-other-engine", text, hint=hint)
        self._require_deployed()
        self._ask_guard()
        return product, version

    def reboot(self, boot: str) -> None:
        """See `Machine.reboot`."""
        with self._doing(f"reboot {self._host.spec.name}"):
            self._rebooter.reboot(boot)
            self._rebooter.await_boot(boot, self._session.request.boot_wait)
        self._site.connections.reset(self._host.spec)
        self._renew_lock(rebooted=True)

    def restart_replaced(self) -> None:
        """See `Machine.restart_replaced`."""
        supervisor = self._site.platform.supervisor
        assert supervisor is not None
        starts = start_states(*self._host.blueprint_and_state)
        replaced = [seat for seat, start in starts.items() if start.replaced]
        for seat in replaced:
            title = f"restart {seat} with the new program"
            with reporting(self._session.progress, title), self._doing(title):
                if failed := supervisor.restart([seat]):
                    text = f"{seat} was not restarted, and no later host was touched: {failed[seat]}"
                    hint = f"fix what the server reports, then run the same command again. To read more:  {LOGS_LINE} {seat}"
                    raise ApplyError("restart-failed", text, hint=hint)

    def _require_deployed(self) -> None:
        """After a reboot, the servers must start, and with the settings that they have now."""
        blueprint, state = self._host.blueprint_and_state
        wanted = self._host.wanted(settled=True)
        # A patch may have brought an engine with new commands. Until a deploy allows them, the files are good as they are.
        if grants := unwritten_grants(blueprint, state):
            as_written = self._site.access.blueprints.fitting(self._host.spec, state, grants)
            wanted = changes(as_written, state, settled=True)
        configs = {instance.config for instance in blueprint.servers}
        pending = [
            change.text
            for change in wanted.changes
            if isinstance(change.action, EnableInstances)
            or (isinstance(change.action, File) and change.action.path in configs)
        ]
        if pending:
            text = (
                f"{self._who}: its servers would not come back as cluster.yml says. A deploy would: {listed(pending)}"
            )
            raise PlanError("reboot-undeployed", text, hint=_DEPLOY_FIRST)

    def _ask_guard(self) -> None:
        blueprint, _ = self._host.blueprint_and_state
        ports = (str(server.endpoint.port) for server in blueprint.servers)
        calls = [shlex.join(("run_script", blueprint.guard, "ask", port)) for port in ports]
        script = script_text("other_users.sh") + " && ".join([*calls, "echo ok"])
        output = self._site.access.shell.read(self._host.spec, script, seconds=SECONDS)
        if "ok" not in output.lines:
            words = " ".join((*output.lines, *output.errors))[-400:]
            text = f"{self._who} was not rebooted, because its servers would not start again: {words}"
            raise PlanError("reboot-undeployed", text, hint="remove that cause, then run the same command again")

    def _renew_lock(self, *, rebooted: bool) -> None:
        if isinstance(lock := self._site.platform.lock, ClusterLock):
            lock.renew(self._host.spec, rebooted=rebooted)

    @contextmanager
    def _doing(self, title: str) -> Iterator[None]:
        self._host.unsure = True
        yield
        self._host.unsure = False
        self._host.changes.append(title)
