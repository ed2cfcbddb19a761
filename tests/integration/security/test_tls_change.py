"""Real servers take TLS up and leave it again while they serve."""

from __future__ import annotations

import random
import time
from pathlib import Path

import pytest
from tests.kit.engines.releases import releases
from tests.kit.failures.transports import Death
from tests.kit.loopback.encrypted import BOTH, PLAIN, TLS, encrypted
from tests.kit.projects.certificates import Authority

pytestmark = [pytest.mark.engine, pytest.mark.independent]


@pytest.mark.long
@releases("valkey-9.1", "redis-7.0", "redis-8.8")  # since 7.2, nodes announce both ports
def test_clients_notice_no_change_to_tls_and_back(tmp_path: Path, binary: Path) -> None:
    """Those without TLS work until their port closes, and those with TLS from the first deploy on."""
    with encrypted(tmp_path, binary) as cluster:
        pids = [server.process.pid for server in cluster.made.servers if server.process]
        for ports, tls in ((BOTH, False), (TLS, True), (BOTH, True), (PLAIN, False)):
            with cluster.writing(tls=tls) as told:
                time.sleep(0.3)
                proof = cluster.deploy(ports)
                time.sleep(0.3)
            assert proof.report.healthy, proof.report.findings
            assert told.failed == told.misread == [], told
            print(f"longest gap on the way to {ports}: {told.gap:.3f} s")
            assert len(told.acknowledged) > 10
            assert cluster.lost(told) == []
            cluster.assert_served()
            assert not cluster.deploy(ports).changed
        assert pids == [server.process.pid for server in cluster.made.servers if server.process]


@pytest.mark.parametrize("seed", [0, *(pytest.param(n, marks=pytest.mark.long) for n in (1, 2, 3, 4))])
def test_a_killed_change_is_finished_by_the_next_run(tmp_path: Path, seed: int) -> None:
    """Ten kills in all. Each server gets four changes on the way to TLS, and three on the way back."""
    chance = random.Random(seed)
    with encrypted(tmp_path) as cluster:
        for ports, effects in ((BOTH, 24), (PLAIN, 18)):
            with cluster.writing(tls=False) as told:
                with pytest.raises(Death):
                    cluster.deploy(ports, chance.randint(1, effects))
                time.sleep(0.5)
                proof = cluster.deploy(ports)
            assert proof.report.healthy, proof.report.findings
            assert told.failed == []
            assert cluster.lost(told) == []
            cluster.assert_served()


@pytest.mark.parametrize("fatal", [3, pytest.param(9, marks=pytest.mark.long)])
def test_a_killed_change_is_undone_by_a_run_without_tls(tmp_path: Path, fatal: int) -> None:
    """Some servers have opened the port for TLS, and do not encrypt their links yet."""
    with encrypted(tmp_path) as cluster:
        with pytest.raises(Death):
            cluster.deploy(BOTH, fatal)
        proof = cluster.deploy(PLAIN)
        assert proof.report.healthy, proof.report.findings
        cluster.assert_served()
        for port in cluster.made.ports:
            assert {*cluster.client(port).config_get("cluster-announce-*port").values()} == {"0"}


@pytest.mark.long
@pytest.mark.parametrize("seed", [1, 2, 3, 4])
def test_a_killed_change_of_the_ca_is_finished_by_the_next_run(tmp_path: Path, seed: int) -> None:
    """Each of its three deploys is killed once. A client that trusts both CAs keeps writing."""
    with encrypted(tmp_path) as cluster:
        assert cluster.deploy(BOTH).report.healthy
        old, new, both = cluster.ca, Authority(tmp_path, "new"), tmp_path / "both.crt"
        both.write_text(old.cert.read_text() + new.cert.read_text())
        kills = random.Random(seed).choices(range(1, len(cluster.made.servers) + 1), k=3)
        cluster.trusted = both
        with cluster.writing(tls=True) as told:
            for trusted, issuer, fatal in zip((both, both, new.cert), (old, new, new), kills, strict=True):
                cluster.trusted = trusted
                if issuer is not cluster.ca:
                    cluster.ca, made = issuer, issuer.leaf("next", "127.0.0.1")
                    for file, fresh in zip(cluster.leaf, made, strict=True):
                        fresh.replace(file)
                with pytest.raises(Death):
                    cluster.deploy(BOTH, fatal)
                proof = cluster.deploy(BOTH)
                assert proof.report.healthy, proof.report.findings
        assert told.failed == told.misread == []
        assert cluster.lost(told) == []
        cluster.assert_served()
        assert not cluster.deploy(BOTH).changed
