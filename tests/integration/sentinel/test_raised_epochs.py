"""Each engine lets the survivors of a split get well ahead of the silent nodes."""

import re
import signal

import pytest
from tests.kit.engines.releases import each_release, releases
from tests.kit.loopback.clusters import lab

from shardwright.modes.cluster.mode import ClusterMode

pytestmark = [pytest.mark.engine, pytest.mark.independent]


@each_release
def test_all_new_primaries_are_as_far_ahead_as_the_run_says(tmp_path, binary):
    with lab(tmp_path, binary=binary) as made:
        made.deploy()
        before = int(made[0].execute_command("CLUSTER INFO")["cluster_current_epoch"])
        kept, *others = made.topology.shards
        heirs = [shard.members[1] for shard in others]
        survivors = [n for n, server in enumerate(made.servers) if server.seat in (kept.primary, *heirs)]
        for n, server in enumerate(made.servers):
            if n not in survivors:
                server.kill()
        mode = ClusterMode(None, made.topology)
        outlook = mode.raise_epochs(made.context(), heirs)
        lead = int(re.search(r"unless they hold (\d+) elections", outlook)[1])
        for seat in heirs:
            mode.promote(made.context(), seat, deposes=False)
        assert mode.await_service(made.context(), is_chosen=True) == ""
        epochs = [int(made[n].execute_command("CLUSTER INFO")["cluster_my_epoch"]) for n in survivors]
        assert min(epochs) - before >= lead > 30
        for n in survivors:
            made.servers[n].kill()
            assert saved_epoch(made.servers[n]) - before >= lead


@pytest.mark.long
def test_a_promotion_needs_no_votes_of_primaries_that_only_seemed_alive(tmp_path):
    """A node calls its link to a silent peer connected, until the node timeout has passed."""
    with lab(tmp_path) as made:
        made.deploy()
        _, *lost = made.topology.shards
        heir = lost[0].members[1]
        frozen = [server for server in made.servers if server.seat in (shard.primary for shard in lost)]
        try:
            for server in frozen:
                server.process.send_signal(signal.SIGSTOP)
            ClusterMode(None, made.topology).promote(made.context(), heir, deposes=False)
        finally:
            for server in frozen:
                server.kill()
        assert made[[server.seat for server in made.servers].index(heir)].info()["role"] == "master"


def saved_epoch(server):
    lines = (server.directory / "nodes.conf").read_text().splitlines()
    return next(int(line.split()[6]) for line in lines if "myself" in line)


@releases(long=("valkey-9.1",))
def test_nothing_is_promised_if_a_node_goes_on_without_saving(tmp_path, binary):
    with lab(tmp_path, binary=binary) as made:
        made.deploy()
        n = [server.seat for server in made.servers].index(made.topology.shards[0].primary)
        made[n].config_set("cluster-config-save-behavior", "best-effort")
        file = made.servers[n].directory / "nodes.conf"
        file.unlink()
        file.mkdir()  # even root can't put a file in its place
        outlook = ClusterMode(None, made.topology).raise_epochs(made.context(), ())
        assert f"did not save its epoch ({made.servers[n].seat}: " in outlook
        file.rmdir()
        made[n].execute_command(outlook.rpartition("send it: ")[2])
        assert saved_epoch(made.servers[n]) > 30
