"""A cluster that was made by hand is adopted with a warning. The plan that its hint names shows what would move."""

from __future__ import annotations

import ctypes
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
from tests.kit.backups.commands import PASSWORD
from tests.kit.hints.advice import advised
from tests.kit.hints.typed_lines import prints, succeeds
from tests.kit.loopback.adopting import KEPT, VARIABLE, adopt, made_by_hand, settled
from tests.kit.loopback.clusters import lab, nodes_of
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.engine, pytest.mark.long]
NETWORK_NAMESPACE = 0x40000000


@pytest.fixture(autouse=True)
def _in_a_project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv(VARIABLE, PASSWORD)


@pytest.fixture
def own_network() -> Iterator[None]:
    """This thread and its children have a network of their own, in which all of 192.0.2.0/24 is this machine."""
    libc = ctypes.CDLL(None)
    with Path("/proc/thread-self/ns/net").open() as usual:
        if libc.unshare(NETWORK_NAMESPACE):
            pytest.skip("it needs the right to make a network namespace")
        try:
            subprocess.run(["sh", "-ec", "ip link set lo up; ip address add 192.0.2.1/24 dev lo"], check=True)
            yield
        finally:
            assert libc.setns(usual.fileno(), NETWORK_NAMESPACE) == 0


def test_uneven_slots(tmp_path: Path) -> None:
    with lab(tmp_path / "servers", settings=KEPT) as made:
        made_by_hand(made, slots=("0 6383", "6384 10922", "10923 16383"))
        plan = advised("adopt-slots-uneven", adopt(made, Path("elsewhere")).output, "shardwright")
        assert "922 slots" in succeeds(plan)
        assert "922 slots" in succeeds(
            advised("slots-uneven", prints("shardwright verify elsewhere/taken"), "shardwright")
        )
        succeeds("shardwright apply elsewhere/taken")
        assert sorted(map(len, made.primary_ports().values())) == [5_461, 5_461, 5_462]


@pytest.mark.usefixtures("own_network")
def test_a_shard_on_one_host(tmp_path: Path) -> None:
    with lab(tmp_path / "servers", settings={**KEPT, "bind": "0.0.0.0"}, password=PASSWORD) as made:
        made_by_hand(made)
        places = {port: f"192.0.2.{host}" for port, host in zip(made.ports, "123132", strict=True)}
        for n, address in enumerate(places.values()):
            made[n].config_set("cluster-announce-ip", address)
        wanted = {f"{address}:{port}" for port, address in places.items()}
        wait_for(lambda: all({r["address"] for r in nodes_of(made[n]).values()} == wanted for n in range(6)), "moved")
        settled(made, 3)

        printed = adopt(made, Path("elsewhere")).output
        plan, file = advised("adopt-members-together", printed, "shardwright"), Path("elsewhere/taken/cluster.yml")
        moves = f":{made.ports[3]} a replica of"
        assert moves not in succeeds(plan)
        file.write_text(file.read_text().replace("spread: none", advised("adopt-members-together", printed, "spread")))
        assert moves in succeeds(plan)
