"""`Memory`: the site on the fake hosts of `tests/kit/fake_runs`, in virtual time. The command line runs in this process."""

from __future__ import annotations

from contextlib import ExitStack, chdir, contextmanager
from dataclasses import replace
from functools import partial
from importlib import import_module
from types import SimpleNamespace
from unittest.mock import patch

from tests.faults.lives.memory_wire import ClusterConnection, SentinelConnection
from tests.faults.lives.site import TLS_FOLDER, hosts_of, places_on
from tests.faults.lives.virtual_time import InVirtualTime
from tests.kit.fake_cluster.tls import Identity
from tests.kit.fake_cluster.transport import Killed
from tests.kit.fake_runs.effects import Effects
from tests.kit.fake_runs.hosts import FakeHosts
from tests.kit.fake_runs.sentinels.hosts import SentinelHosts
from tests.kit.fake_runs.sentinels.site import SentinelSession
from tests.kit.fake_runs.site import FakeSession

from shardwright.app.data_safety import recovery
from shardwright.platforms.hosts.state.host_findings import HostSummary

VERSIONS = {"9.1": "9.1.2", "8.1": "8.1.1", "7.0": "7.0.15", "8.8": "8.8.0"}
OPENERS = ("shardwright.app.run", "shardwright.app.clients.members", "shardwright.app.open_session")
"""The modules that hold the name `open_session`. Its source is last: a module imported after that would keep the fake."""


class Memory(InVirtualTime):
    name = "memory"
    traits = frozenset({"engines", "hosts", "apply", "kills", "clones"})

    def __init__(self, directory, source=None):
        if source is not None:
            raise SystemExit("the fakes fit only the code of this checkout; play another release with --on loopback")
        super().__init__(directory)
        self.hosts = None

    @classmethod
    def faults_of(cls, spec):
        """The fake Sentinels have no links to cut, and the survey of the fakes reads only append-only files."""
        faults = ["kill", "crash"]
        if spec.sharded:
            faults += ["freeze", "isolate"]
        if spec.persistence == "aof":
            faults += ["outage", "reinstall"]
        return faults

    def own_fields(self, spec):
        product, series = spec.engine
        fields = {"engine": {"product": product, "version": VERSIONS[series]}}
        return fields | {"hosts": hosts_of(spec, lambda number: f"192.0.2.{number}")}

    def servers(self, spec):
        return places_on(self.own_fields(spec)["hosts"])

    def execute(self, call, folder, variables):
        effects = Effects(call.killed_at, after_each=self.let_clients_work)
        with ExitStack() as patches:
            patches.enter_context(self.ending_hangs())
            patches.enter_context(chdir(folder))
            patches.enter_context(patch.object(recovery, "time", SimpleNamespace(time=self.now)))
            # A module that is imported under the patch of another would keep that patch.
            for module in [*map(import_module, OPENERS)]:
                patches.enter_context(patch.object(module, "open_session", _opener(self, effects)))
            try:
                code, stdout, stderr = self.invoke(call, variables)
            except Killed:
                return None, "", ""
        return None if effects.fatal else code, stdout, stderr

    def session(self, environment, request, front_end, effects):
        is_cluster = environment.spec.mode.sharded
        if self.hosts is None:
            self.hosts = FakeHosts(environment, seed=0) if is_cluster else SentinelHosts(environment)
        self.hosts.add(environment)
        self.hosts.is_surveyed = environment.spec.persistence.aof
        session = (FakeSession if is_cluster else SentinelSession)(self.hosts, environment, request, effects)
        session.records = front_end.records and not request.dry
        session.progress, session.wording = front_end.progress, front_end.wording
        if session.installed is not None:
            session.platform = replace(session.platform, told=partial(_summaries, session.installed))
        return session

    def _process(self, place):
        return next((one for seat, one in self.hosts.processes.items() if seat.name == place.name), None)

    def connect(self, host, port, *, tls):
        if self.hosts is None:
            raise ConnectionRefusedError("nothing is deployed")
        files = [self.home / TLS_FOLDER / name for name in ("client.pem", "ca.crt")]
        identity = Identity(*(file.read_text() for file in files)) if tls else None
        kind = ClusterConnection if isinstance(self.hosts, FakeHosts) else SentinelConnection
        return kind(self.hosts, host, port, identity)

    def files(self):
        if self.hosts is None:
            return {}
        files = {seat.name: text for seat, text in self.hosts.files.items()}
        return files | {f"{host}:{path}": text for (host, path), text in self.hosts.other_files.items()}

    def kill(self, places):
        for process in filter(None, map(self._process, places)):
            self.hosts.kill(process)

    def start(self, place):
        self.hosts.start(self._process(place))

    def disturbed(self, fault, place, server):
        return self.cut_off(fault, self._process(place))

    def copy_disk(self, place):
        raise NotImplementedError("the guard's model takes each file for the newest")

    def spoil(self, fault, place):
        """Its replica has taken over before anybody reinstalls it."""
        self.sleep(4 * self.node_timeout)
        process = self._process(place)
        process.forget_everything()
        self.hosts.crashed.discard(process.seat)

    def wipe(self):
        self.hosts = None


def _summaries(site):
    """Only the changes: without them, a run that writes a file and then takes that back would report nothing."""
    return [HostSummary(host.spec.name, looked=True, changes=tuple(host.changes)) for host in site.included]


def _opener(site, effects):
    @contextmanager
    def open_session(environment, request, front_end):
        makes_ca = not request.dry and request.command == "deploy"
        environment = replace(environment, allowed=request.allow, makes_ca=makes_ca)
        session = site.session(environment, request, front_end, effects)
        with site.limited():
            yield session

    return open_session
