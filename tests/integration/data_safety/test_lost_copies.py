"""What real servers and Sentinels remember of a dead member, after they have replaced it. The probe's note is real, too."""

import re
import signal
import subprocess
import time
from contextlib import closing
from functools import partial

import pytest
from tests.kit.engines.releases import NAMES, releases
from tests.kit.loopback.sentinels import FAILOVER_LIMIT, machine_in
from tests.kit.pods.loopback_pods import PASSWORD, loopback_pods
from tests.kit.projects.environments import ROOT
from tests.kit.waiting import wait_for

from shardwright.adapters.resp import RespTransport
from shardwright.members.replication.control.survey import look_at_copies
from shardwright.members.replication.lost_copies import judge_loss
from shardwright.members.replication.recovery import STALE, recover
from shardwright.model.disk import Disk
from shardwright.model.endpoint import Endpoint
from shardwright.model.login import Login
from shardwright.model.seat import Seat
from shardwright.model.secret import Secret
from shardwright.modes.cluster.survey import survey_shards
from shardwright.platforms.kubernetes.control.pods.look_pods import Places

pytestmark = [pytest.mark.engine, pytest.mark.independent]
NOTE = "".join((ROOT / "templates/kubernetes" / name).read_text() for name in ("lines.sh", "link-note.sh.j2"))


def fenced(stopped):
    return dict.fromkeys(stopped, Disk(unknown="its node is out of service", fenced=True))


class Probes:
    """Runs the functions of the readiness probe on what a server says."""

    def __init__(self, directory):
        self.directory = directory

    def run(self, name, function, said=""):
        (home := self.directory / f"probe-{name}").mkdir(exist_ok=True)
        script = f"set -u\nsaid=$1 newline='\n'\n{NOTE.replace('{{ config_root }}', str(home))}\n{function}"
        return subprocess.run(["sh", "-c", script, "sh", said], capture_output=True, text=True, timeout=60).stdout

    def probe(self, name, client):
        self.run(name, "note_link", "\n".join(f"{field}:{value}" for field, value in client.info().items()))

    def link_age(self, name):
        return float(age) if (age := self.run(name, "link_age")) else None


def outlive_start(*clients):
    """Sentinels date a death up to `down_after` too early."""
    wait_for(lambda: all(client.info()["uptime_in_seconds"] > 8 for client in clients), "some uptime")


def cluster_verdict(made, probes, lost, survivor):
    endpoints = {pod.name: Endpoint(pod.address, pod.port, pod.port + 1) for pod in made.all}
    seats = {(pod.address, pod.port): Seat(pod.name, "") for pod in made.all}
    with closing(RespTransport(Places(endpoints=endpoints), Login(Secret(PASSWORD)))) as transport:
        answers, disks = look_at_copies(seats.values(), transport, fenced, now=time.time(), sharded=True)
    recoveries = [recover(shard) for shard in survey_shards(answers, disks, seats)]
    return judge_loss(lost.name, [survivor.name], recoveries, probes.link_age)


@pytest.mark.long
@releases("valkey-9.1", long=("redis-7.0",))
def test_a_member_that_never_met_a_dead_replica_raises_no_doubt(tmp_path, binary):
    with loopback_pods(tmp_path, binary) as made:
        made.form()
        primary, replica, *_, newcomer = made.all
        verdict = partial(cluster_verdict, made, Probes(tmp_path), replica, primary)
        replica_id = replica.ask("CLUSTER", "MYID")
        outlive_start(primary.client)
        replica.process.send_signal(signal.SIGSTOP)  # servers gossip about a replica while they can connect to it
        newcomer.ask("CLUSTER", "RESET", "HARD")
        newcomer.ask("CLUSTER", "MEET", primary.address, primary.port, primary.port + 1)
        wait_for(lambda: re.search(rf"{replica_id} \S+ slave\S* - ", newcomer.ask("CLUSTER", "NODES")), "gossip")
        replica.kill()
        wait_for(lambda: verdict().serves, "that the servers give it up")
        assert verdict().doubt == ""


@releases(long=("valkey-9.1", "redis-7.0", "redis-8.8"))
def test_an_elected_replica_was_in_step_only_if_it_had_its_link(tmp_path, binary):
    with loopback_pods(tmp_path, binary, settings="cluster-replica-validity-factor 0\n") as made:
        made.form()
        first, heir, second, stale, third, replica = made.all
        probes = Probes(tmp_path)
        verdict = partial(cluster_verdict, made, probes)

        def kill(lost, survivor):
            probes.probe(survivor.name, survivor.client)
            lost.kill()
            wait_for(lambda: survivor.client.role()[0] == "master", "an election")
            probes.probe(survivor.name, survivor.client)
            wait_for(lambda: verdict(lost, survivor).serves, "that all servers know of it")
            return verdict(lost, survivor)

        probes.probe(stale.name, stale.client)
        stale.client.config_set("masterauth", "wrong")
        stale.client.client_kill_filter(_type="master")
        wait_for(lambda: probes.link_age(stale.name) > STALE + 10, "an old link", limit=120)
        assert kill(first, heir).doubt == ""
        assert f"the link of {stale.name} broke" in kill(second, stale).doubt
        assert kill(replica, third).doubt == ""

        third.client.set("a", "of its own slots")
        third.client.save()
        time.sleep(2)  # uptimes are whole seconds
        made.start(third)
        wait_for(lambda: "has restarted since" in verdict(replica, third).doubt, "the doubt")


@releases(long=NAMES[:2])
def test_sentinels_remember_a_replica_and_a_primary_that_they_have_replaced(tmp_path, binary):
    with machine_in(tmp_path, binary) as machine:
        machine.start()
        machine.deploy()
        environment, probes = machine.environment, Probes(tmp_path)
        names = {environment.addresses.endpoint(seat).port: seat.name for seat in environment.servers.nodes}

        def verdict(port):
            with machine.context() as context:
                recoveries = [*map(recover, environment.mode.survey(context, fenced, time.time()))]
            return judge_loss(names[port], {*names.values()} - {names[port]}, recoveries, probes.link_age)

        outlive_start(*map(machine.at, names))
        primary = machine.primary()
        machine.kill(primary)
        wait_for(lambda: machine.primary() not in (0, primary), "a failover", limit=FAILOVER_LIMIT)
        heir = machine.primary()
        wait_for(lambda: verdict(primary).serves, "that the Sentinels give it up")
        assert "nothing shows until when" in verdict(primary).doubt

        machine.start()
        (replica,) = names.keys() - {primary, heir}
        wait_for(lambda: machine.at(heir).info()["connected_slaves"] == 2, "both replicas", limit=FAILOVER_LIMIT)
        machine.deploy()
        outlive_start(machine.at(primary))
        for port in (primary, replica):
            probes.probe(names[port], machine.at(port))
        machine.kill(heir)
        wait_for(lambda: verdict(heir).serves, "a second failover", limit=2 * FAILOVER_LIMIT)
        assert verdict(heir).doubt == ""

        (last,) = (port for port in (primary, replica) if names[port] != verdict(heir).keeper)
        leader = primary + replica - last

        def has_settled():
            watches = [machine.at(port).sentinel_masters()["cache"] for port in machine.sentinel_ports]
            is_linked = machine.at(last).info().get("master_link_status") == "up"
            return is_linked and {(watch["port"], watch["flags"]) for watch in watches} == {(leader, "master")}

        wait_for(has_settled, "the end of the failover", limit=FAILOVER_LIMIT)
        machine.kill(last)
        wait_for(lambda: verdict(last).serves, "that the Sentinels give it up")
        assert verdict(last).doubt == ""
