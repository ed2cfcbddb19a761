"""Celery and BullMQ keep working through planned changes, by way of the Sentinels and behind haproxy.

The tests of a deployment run in their order, under the same workers.
"""

from __future__ import annotations

import json
import shutil
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest
from tests.kit.clients import JOB_QUEUES
from tests.kit.engines.releases import release_or_skip
from tests.kit.ports import block
from tests.kit.projects.certificates import openssl, served_certificate
from tests.kit.projects.environments import CANARY
from tests.kit.projects.local_sentinels import Deployment
from tests.kit.traffic.workers import JobQueue, job_queue
from tests.kit.waiting import wait_for
from tests.released.record import check_out

pytestmark = [
    pytest.mark.engine,
    pytest.mark.timeout(900),
    pytest.mark.skipif(not shutil.which("haproxy"), reason="no haproxy here"),
]

PROXY_OFFSET = 5
MORE = f"""\
replicas: 2
haproxy: {{port_offset: {PROXY_OFFSET}}}
users:
  jobs: {{role: app, password: {{env: NEXT_PASSWORD}}}}
  metrics: {{role: exporter, password: {{file: metrics-1}}}}
"""


class Application(Deployment):
    """A deployment, and the queues that use it."""

    queues: list[JobQueue]
    by_proxy: dict[str, object]

    def succeed(self, verb: str, *words: str) -> str:
        result = self.shardwright(verb, ".", *words, timeout=600)
        assert result.code == 0, result
        assert "[proxy-not-routing]" not in result.out, result
        return result.out

    def edit(self, old: str, new: str) -> None:
        spec = (self.directory / "cluster.yml").read_text()
        assert old in spec
        self.write(spec.replace(old, new))

    def await_jobs(self) -> None:
        for queue in self.queues:
            queue.await_jobs(self.at(self.primary()))


@pytest.fixture(scope="module", params=["bundled", pytest.param("redis-tls", marks=pytest.mark.long)])
def app(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Application]:
    engine, _, tls = request.param.partition("-")
    if engine == "redis":
        engine = f"{{product: redis, program: {release_or_skip('redis', '8.8')}}}"
    directory = tmp_path_factory.mktemp("w")
    with block(10) as ports, ExitStack() as stack:
        app = Application(directory, ports[:3])
        stack.callback(app.end)
        app.write(app.spec(MORE + "tls: true" * bool(tls), down_after=10).replace("bundled", engine))
        app.edit(", failover_timeout: 5", "")
        for name in ("metrics-1", "metrics-2", "jobs-2"):
            (directory / name).touch(0o600)
            (directory / name).write_text(f"{CANARY} of {name}")
        app.succeed("deploy")
        by_proxy = json.loads(app.succeed("connect", "--json", "--password", "--user", "jobs"))
        if tls:
            by_proxy["ca"] = str(directory / by_proxy["ca"])
            app.ssl = {"ssl": True, "ssl_ca_certs": by_proxy["ca"]}
        by_sentinels = by_proxy | {"client": "sentinel", "client_urls": [one["url"] for one in by_proxy["servers"]]}
        app.by_proxy = by_proxy
        app.queues = [
            stack.enter_context(job_queue(library, connection, directory / f"{library}-{connection['client']}"))
            for library in JOB_QUEUES
            for connection in (by_proxy, by_sentinels)
        ]
        app.await_jobs()
        yield app


@pytest.mark.long
def test_growth_closes_no_connection(app: Application) -> None:
    app.edit(str(app.ports), str([*app.ports, app.ports[-1] + 1]))
    app.edit("replicas: 2", "replicas: 3")
    app.ports.append(app.ports[-1] + 1)
    with app.at(app.ports[0] + PROXY_OFFSET).client() as client:
        before = client.client_id()
        app.succeed("deploy")
        assert client.client_id() == before
        assert client.info("replication")["connected_slaves"] == 3
    app.await_jobs()


@pytest.mark.covers("Celery and BullMQ")
def test_workers_follow_the_primary_to_the_new_server(app: Application) -> None:
    app.succeed("apply", "--primary", f"here:{app.ports[-1]}")
    server = app.at(app.ports[0] + PROXY_OFFSET).info()
    assert (server["tcp_port"], server["sync_full"]) == (app.ports[-1], 0)
    app.await_jobs()


@pytest.mark.long
def test_celery_workers_with_a_backlog_lose_no_job(app: Application) -> None:
    for queue in app.queues:
        (queue.directory / "slow").touch()
    for _ in range(2):
        app.succeed("apply", "--primary", f"here:{min({*app.ports} - {app.primary()})}")
    for queue in app.queues:
        (queue.directory / "slow").unlink()
    app.await_jobs()


@pytest.mark.long
def test_a_stalled_celery_worker_survives_and_loses_at_most_the_job_that_it_is_fetching(app: Application) -> None:
    directory = app.directory / "stalled"
    with job_queue("celery", app.by_proxy, directory) as queue:
        queue.await_jobs(app.at(app.primary()))
        (directory / "hold").touch()
        wait_for(lambda: queue.numbers("held"), "the worker has popped a job")
        app.succeed("apply", "--primary", f"here:{min({*app.ports} - {app.primary()})}")
        (directory / "hold").unlink()
        queue.await_jobs(app.at(app.primary()))
    app.await_jobs()


@pytest.mark.long
def test_workers_survive_a_restart_of_all_servers(app: Application) -> None:
    before = {app.at(port).info()["run_id"] for port in app.ports}
    app.succeed("restart")
    assert before.isdisjoint(app.at(port).info()["run_id"] for port in app.ports)
    app.await_jobs()


@pytest.mark.long
def test_new_passwords_and_certificates_close_no_connection(app: Application) -> None:
    proxy, leaf = app.ports[0] + PROXY_OFFSET, app.directory / "tls/here.pem"
    with app.at(proxy).client() as client:
        before = client.client_id()
        app.edit("{env: NEXT_PASSWORD}", "{file: jobs-2}, previous: {env: NEXT_PASSWORD}")
        app.edit("{file: metrics-1}", "{file: metrics-2}, previous: {file: metrics-1}")
        leaf.unlink(missing_ok=True)
        app.succeed("deploy")
        if app.ssl:
            assert served_certificate(proxy, leaf.with_name("ca.crt")) == openssl("x509", text=leaf.read_text())
        app.edit("previous: {file: metrics-1}", "retired: {file: metrics-1}")
        app.succeed("deploy")
        assert client.client_id() == before
    app.await_jobs()
    assert "nothing was changed" in app.succeed("deploy")


def test_workers_survive_a_stop_of_the_primarys_service(app: Application) -> None:
    assert "has taken over before this server stops" in app.script("service", "stop", app.primary())
    app.await_jobs()


@pytest.mark.long
def test_a_proxy_of_release_0_4_runs_on_until_the_spec_changes_it(tmp_path: Path) -> None:
    package = check_out("0.4.0", tmp_path / "0.4.0")
    release = [sys.executable, "-c", "from shardwright.frontends.cli import main; main()"]
    with TemporaryDirectory() as short_path, block(10) as ports, ExitStack() as stack:  # its socket had a full path
        app = Application(Path(short_path), ports[:3])
        stack.callback(app.end)
        app.write(app.spec(MORE.replace("file: metrics-1", "env: NEXT_PASSWORD").replace("  jobs", "  # jobs"), 10))
        variables = app.environ() | {"PYTHONPATH": str(package.parent)}
        subprocess.run([*release, "deploy", "."], cwd=app.directory, env=variables, check=True, timeout=600)
        pidfile = app.base / f"run/{app.name}/{ports[PROXY_OFFSET]}/server.pid"
        before = pidfile.read_text()
        app.succeed("deploy")
        assert pidfile.read_text() == before

        app.edit(str(app.ports), str([*ports[:4]]))
        app.edit("replicas: 2", "replicas: 3")
        refused = app.shardwright("deploy", ".")
        assert (refused.code, "disconnects-clients" in refused.err) == (4, True), refused
        app.succeed("deploy", "--allow", "disconnects-clients")
        assert pidfile.read_text() != before
        assert app.at(ports[PROXY_OFFSET]).info()["connected_slaves"] == 3
