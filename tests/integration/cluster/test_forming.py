"""From nothing to a proved cluster, and once more without a change."""

from __future__ import annotations

from pathlib import Path

import pytest
from tests.kit.engines.releases import NAMES, releases
from tests.kit.loopback.clusters import assert_proved, codes, lab, met, port_of
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.engine, pytest.mark.independent]


@releases(*NAMES)
def test_fresh_servers_become_the_proved_cluster(tmp_path: Path, binary: Path) -> None:
    with lab(tmp_path, binary=binary) as made:
        report = made.deploy()
        assert report.healthy, report.findings
        assert report.slots_served == 16_384
        assert codes(report, "error") == set()
        assert_proved(made)
        again = made.converge()
        assert not again.changed
        assert again.first.empty


@releases("redis-7.0", long=("valkey-9.1",))
def test_spares_that_were_a_shard_join_with_equal_functions(tmp_path, binary):
    """A reset deletes the functions of a replica, but not those of a primary. Their histories still match."""
    with lab(tmp_path, binary=binary) as made:
        shard = made.topology.shards[0]
        ports = [port_of(seat) for seat in shard.members]
        primary, replica = (made[made.ports.index(port)] for port in ports)
        replica.function_load("#!lua name=old\nredis.register_function('one', function() return 1 end)")
        replica.config_set("repl-ping-replica-period", 3600)
        primary.execute_command("CLUSTER MEET", "127.0.0.1", ports[1])
        wait_for(lambda: len(met(primary)) == len(met(replica)) == 2, "they know each other")
        primary.execute_command("CLUSTER REPLICATE", replica.execute_command("CLUSTER MYID"))
        wait_for(lambda: primary.info().get("master_link_status") == "up", "the roles are the other way round")
        for server in (primary, replica):
            server.execute_command("CLUSTER RESET HARD")
        made.converge()
        assert replica.info("replication")["master_port"] == ports[0]
        assert replica.function_list() == primary.function_list() == []
