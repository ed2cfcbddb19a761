"""A move ends halfway, and both ends lose their marks. All slots are served, but clients miss the keys that have moved."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest
import redis
from redis.crc import key_slot
from tests.kit.backups.commands import PASSWORD, Site
from tests.kit.engines.releases import releases
from tests.kit.hints.advice import advised
from tests.kit.hints.typed_lines import prints, succeeds
from tests.kit.loopback.clusters import Lab, assert_kept, fill, lab
from tests.kit.loopback.servers_supervisor import ServersSupervisor

from shardwright.errors import PlanError
from shardwright.model.report import Finding
from shardwright.modes.cluster.control.converge import converge
from shardwright.modes.cluster.control.run import preview_plan

pytestmark = [pytest.mark.engine, pytest.mark.independent]
SLOT = key_slot(b"b")


def hide(made: Lab, keys: list[str], database: int = 0) -> redis.Redis:
    """Move keys of `SLOT` to another primary, and remove the marks. Returns that primary."""
    primaries = sorted(made.primary_ports().items(), key=lambda primary: SLOT not in primary[1])
    source, target = (made[made.ports.index(port)].client() for port, _ in primaries[:2])
    target.execute_command("CLUSTER SETSLOT", SLOT, "IMPORTING", source.cluster("myid"))
    source.execute_command("CLUSTER SETSLOT", SLOT, "MIGRATING", target.cluster("myid"))
    source.select(database)
    source.migrate("127.0.0.1", primaries[1][0], keys, database, 10_000, auth=made.password)
    for end in (source, target):
        end.execute_command("CLUSTER SETSLOT", SLOT, "STABLE")
    return target


def about_keys(made: Lab) -> list[Finding]:
    return [finding for finding in made.verify(canary=False).findings if finding.code.startswith("keys-")]


@releases("valkey-9.1", "redis-7.0", long=("valkey-8.1", "redis-8.0", "redis-8.8"))
@pytest.mark.covers("`verify`")
def test_verify_finds_them_and_its_hint_brings_them_back(
    tmp_path: Path, binary: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    with lab(tmp_path, binary=binary, password=PASSWORD) as made:
        site, pairs = Site(made, tmp_path, f"hidden-{made.ports[0]}"), {f"{{b}}{n}": "v" for n in range(50)}
        with site.clients() as client:
            client.mset_nonatomic({**pairs})
            holder = hide(made, [*pairs][:30])
            assert sum(client.get(key) is None for key in pairs) == 30
        printed = prints("shardwright verify .")
        assert "has 30 keys that no client can reach" in printed
        command = advised("keys-hidden", printed, "CLUSTER")  # Redis 8.8 does not tell the slot
        owner = next(port for port, slots in made.primary_ports().items() if SLOT in slots)
        blanks = {"SLOT": SLOT, "ID-OF-ITS-OWNER": made[made.ports.index(owner)].client().cluster("myid")}
        holder.execute_command(*(blanks.get(word, word) for word in command.split()))
        assert "[keys-hidden]" not in succeeds("shardwright apply .")
        assert_kept(made, pairs)


@releases("valkey-9.1")
def test_all_databases_are_counted_even_if_the_server_refuses_transactions(tmp_path: Path, binary: Path) -> None:
    with lab(tmp_path, binary=binary, settings={"cluster-databases": "4"}) as made:
        made.converge()
        fill(made)
        port = next(port for port, slots in made.primary_ports().items() if SLOT in slots)
        with redis.Redis(port=port, db=2) as owner:
            owner.set("b", "v")
        assert about_keys(made) == []
        holder = hide(made, ["b"], database=2)
        (hidden,) = about_keys(made)
        assert (hidden.code, "has 1 key " in hidden.message) == ("keys-hidden", True)
        holder.execute_command("ACL SETUSER default -@transaction")
        assert about_keys(made) == [hidden]
        holder.execute_command("ACL SETUSER default -cluster|countkeysinslot")
        assert [finding.code for finding in about_keys(made)] == ["keys-uncounted"]


@pytest.mark.long
@releases("valkey-9.1")
def test_no_server_restarts_while_keys_are_hidden(tmp_path, binary):
    with lab(tmp_path, binary=binary, settings={"appendonly": "yes"}) as made:
        made.converge()
        port = next(port for port, slots in made.primary_ports().items() if SLOT in slots)
        made[made.ports.index(port)].set("b", "v")
        holder, runs = hide(made, ["b"]), [made[n].info()["run_id"] for n in range(6)]
        wanted = replace(made.topology, settings=(("appendonly", "yes"), ("tcp-backlog", "600")))
        supervisor = ServersSupervisor(made.servers, settings={"tcp-backlog": "600"})
        context = replace(made.context(), supervisor=supervisor)
        with pytest.raises(PlanError, match="has 1 key that no client can reach"):
            preview_plan(wanted, context)
        with pytest.raises(PlanError, match="has 1 key that no client can reach") as refused:
            converge(wanted, context)
        assert [made[n].info()["run_id"] for n in range(6)] == runs
        holder.execute_command(*advised("restart-deletes-keys", str(refused.value), "CLUSTER").split())
        converge(wanted, context)
        assert all(made[n].config_get("tcp-backlog") == {"tcp-backlog": "600"} for n in range(6))
        assert_kept(made, {"b": "v"})
