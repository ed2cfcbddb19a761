"""A new CA in `tls.secret`: the pods' scripts and the steps of a deploy, on real servers without Kubernetes."""

import os
import shutil
import subprocess
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from types import SimpleNamespace

import pytest
import redis
import yaml
from tests.kit.loopback.encrypted import CLI
from tests.kit.loopback.servers import bundled_binary
from tests.kit.pods import pod_specs
from tests.kit.ports import block
from tests.kit.projects.certificates import Authority
from tests.kit.projects.environments import CANARY
from tests.kit.waiting import wait_for

from shardwright.adapters.clock import RealClock
from shardwright.engines import quote
from shardwright.errors import ApplyError
from shardwright.model.certificates import PODS, Certificates, Leaf
from shardwright.model.progress import no_progress
from shardwright.model.secret import Secret
from shardwright.platforms.kubernetes.control.rollout import change_ca
from shardwright.ports import no_lock
from shardwright.spec.load import loads

pytestmark = [pytest.mark.engine, pytest.mark.independent]
SPEC = pod_specs.SPEC.replace("kubernetes:\n", "mode: standalone\ntls: {secret: mine}\nkubernetes:\n  namespace: a\n")


class Killed(Exception):
    pass


class Pod:
    """A server, and a directory in place of its container's."""

    address, leaving, ready, containers = "127.0.0.1", False, True, ("server",)

    def __init__(self, home, port):
        self.name, self.home, self.port = home.name, home, port
        (home / "etc/shardwright-secret").mkdir(parents=True)
        (home / "etc/shardwright-secret/server.conf").write_text(f"masterauth {quote(CANARY)}\n")
        (home / "etc/shardwright").mkdir()
        (home / "etc/shardwright/pod.sh").write_text(f"port={port}\n")
        self.mounted = home / "etc/shardwright-tls"

    def mount(self, files):
        shutil.copytree(files, self.mounted, dirs_exist_ok=True)

    def shell(self, script, *words):
        for path in ("/etc/shardwright", "/run/shardwright"):
            script = script.replace(path, f"{self.home}{path}")
        script = script.replace("\nport=6379\n", f"\nport={self.port}\n").replace("\npatience=", "\npatience=3")
        (self.home / "script").write_text(f"exec 2>&1 </dev/null\n{script}")
        env = {"PATH": f"{CLI.parent}:{os.environ['PATH']}", "HOSTNAME": self.name}
        return subprocess.run(
            ["sh", self.home / "script", *words], env=env, capture_output=True, text=True, timeout=120
        )

    def probe(self, *words):
        config_map = next(one for one in pod_specs.pods(SPEC) if one.kind == "ConfigMap")
        return self.shell(yaml.load(config_map.text, yaml.CSafeLoader)["data"]["pod.sh"], *words)

    def connect(self, ca, identity):
        """A connection that stays open; None if one side refuses the other."""
        files = {
            "ssl_ca_certs": ca / "ca.crt",
            "ssl_certfile": identity / "tls.crt",
            "ssl_keyfile": identity / "tls.key",
        }
        client = redis.Redis(self.address, self.port, password=CANARY, ssl=True, retry=None, socket_timeout=30, **files)
        # After a reset, Python leaves the error in OpenSSL's queue. It would fail the thread's next read on any connection.
        with suppress(redis.ConnectionError), ThreadPoolExecutor(1) as other_thread:
            other_thread.submit(client.ping).result()
            return client
        return None


class Bench:
    """Pods that start with the files in `old`."""

    def __init__(self, directory, stack):
        self.directory, self.stack, self.pods = directory, stack, {}
        self.ports = iter(stack.enter_context(block()))
        self.old, self.new = directory / "old", directory / "new"
        for folder in (self.old, self.new):
            folder.mkdir()
            ca = Authority(folder, folder.name)
            ca.leaf("tls", "127.0.0.1")
            shutil.copy(ca.cert, folder / "ca.crt")
        self.after_step = tuple

    def start(self, name, auth="yes"):
        pod = self.pods[name] = Pod(self.directory / name, next(self.ports))
        pod.mount(self.old)
        (pod.home / "conf").write_text(
            f"port 0\nbind 127.0.0.1 127.0.0.2\ntls-port {pod.port}\ntls-auth-clients {auth}\ntls-replication yes\n"
            f"tls-ca-cert-file {pod.mounted}/ca.crt\ntls-cert-file {pod.mounted}/tls.crt\n"
            f"tls-key-file {pod.mounted}/tls.key\nrequirepass {quote(CANARY)}\nmasterauth {quote(CANARY)}\n"
            "repl-diskless-sync-delay 0\n"
        )
        server = self.stack.enter_context(subprocess.Popen([bundled_binary(), "conf"], cwd=pod.home))
        self.stack.callback(server.kill)
        wait_for(lambda: pod.connect(self.old, self.old), "the server listens")
        pod.client = self.stack.enter_context(pod.connect(self.old, self.old))
        return pod

    def script(self, pod, text, *_limits, container):
        lines = self.pods[pod].shell(text).stdout.splitlines()
        if not text.endswith("look"):
            self.after_step()
        return lines

    def deploy(self, files):
        """Returns the change that it has made."""
        for pod in self.pods.values():
            pod.mount(files)
        spec = loads(SPEC, env={"SHARDWRIGHT_PASSWORD": CANARY})[0]
        leaf = Leaf((files / "tls.crt").read_text(), Secret((files / "tls.key").read_text()))
        wanted = Certificates((files / "ca.crt").read_text(), "", {PODS: leaf}, leaf)
        api = SimpleNamespace(run_parallel=lambda work, items: [*map(work, items)])
        cas = change_ca.PodCas(api, RealClock(), spec, wanted, no_progress)
        look = cas.look()
        assert look.failures == []
        if change := cas.plan(look):
            cas.carry_out(change, no_lock)
        cas.forget(look)
        return change

    def pair(self):
        """A primary and its replica. Returns a function that proves that a new link between them works."""
        primary, replica = self.start("primary"), self.start("replica")
        replica.client.replicaof(primary.address, primary.port)
        assert self.deploy(self.old) is None

        def link_again():
            primary.client.client_kill_filter(_type="replica")
            count = primary.client.incr("count")
            wait_for(lambda: replica.client.info()["master_link_status"] == "up", "a new link")
            wait_for(lambda: replica.client.get("count") == b"%d" % count, "the write")

        wait_for(lambda: replica.client.info()["master_link_status"] == "up", "the first sync")
        return link_again

    def assert_only(self, files):
        other = self.old if files == self.new else self.new
        for pod in self.pods.values():
            assert pod.connect(files, files)
            assert not pod.connect(files, other)
            assert pod.client.config_get("tls-ca-cert-file") == {"tls-ca-cert-file": f"{pod.mounted}/ca.crt"}
            kept_keys = [path.read_text() for path in pod.home.glob("run/**/tls.key")]
            assert kept_keys == [(files / "tls.key").read_text()]


@pytest.fixture
def bench(tmp_path, monkeypatch):
    with ExitStack() as stack:
        made = Bench(tmp_path, stack)
        monkeypatch.setattr(change_ca, "PodStreams", lambda _: made)
        monkeypatch.setattr(change_ca, "read_pods", lambda *_: made.pods)
        monkeypatch.setattr(change_ca, "STEP_LIMIT", 0)
        yield made


@pytest.mark.sampled(1)
@pytest.mark.parametrize("auth", ["yes", "optional", "no"])
def test_a_pod_stays_ready_names_the_ca_and_reaches_its_peers(bench, auth):
    pod = bench.start("pod", auth)
    assert pod.probe("cause").stdout == "none\n"
    pod.mount(bench.new)
    assert pod.probe("ready").returncode == 0
    assert pod.probe("live").returncode == 0
    assert pod.probe("cause").stdout == "ca\n"
    assert pod.probe("reach", "127.0.0.2", str(pod.port)).stdout.startswith("-NOAUTH")


def test_a_peer_that_no_kept_ca_vouches_for_gets_no_command(bench):
    pod = bench.start("pod", "no")
    pod.client.config_resetstat()
    for _ in range(2):
        Authority(pod.mounted).leaf("tls", "127.0.0.1")
        assert "certificate verify failed" in pod.probe("reach", "127.0.0.2", str(pod.port)).stdout
    assert [*pod.client.info("commandstats")] == ["cmdstat_config|resetstat"]


def test_members_accept_each_other_after_each_step(bench):
    bench.after_step = bench.pair()
    assert bench.deploy(bench.new)
    bench.assert_only(bench.new)
    assert bench.deploy(bench.new) is None


@pytest.mark.sampled(1)
@pytest.mark.parametrize("goal", ["new", "old"])
@pytest.mark.parametrize("steps", [3, *(pytest.param(n, marks=pytest.mark.long) for n in (1, 2, 4, 5, 6, 7))])
def test_a_killed_change_is_finished_or_undone(bench, steps, goal):
    link_again, turns = bench.pair(), iter(range(1, 9))

    def kill():
        if next(turns) == steps:
            raise Killed

    bench.after_step = kill
    with pytest.raises(Killed):
        bench.deploy(bench.new)
    bench.after_step = link_again
    bench.deploy(getattr(bench, goal))
    bench.assert_only(getattr(bench, goal))


@pytest.mark.long
def test_a_pod_of_an_earlier_version_has_kept_nothing_and_changes_all_the_same(bench):
    bench.start("pod", "optional")
    bench.deploy(bench.new)
    bench.assert_only(bench.new)


def test_no_server_shows_the_new_certificate_while_one_locks_the_deploy_out(bench):
    first = bench.start("first")
    first.probe("ready")
    bench.start("second")
    with pytest.raises(ApplyError, match="second: its server requires a client certificate"):
        bench.deploy(bench.new)
    assert first.connect(bench.old, bench.old)

    bench.deploy(bench.old)  # as the hint says
    bench.deploy(bench.new)
    bench.assert_only(bench.new)


def test_a_refused_password_is_reported_and_not_shown(bench):
    pod = bench.start("pod")
    pod.probe("ready")
    pod.client.config_set("requirepass", "another")
    with pytest.raises(ApplyError, match="NOAUTH") as caught:
        bench.deploy(bench.new)
    assert CANARY not in str(caught.value)
