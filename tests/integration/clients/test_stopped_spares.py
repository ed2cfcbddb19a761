"""Redis counts the failure reports of spares, so a deploy stops them until a shard needs them."""

import json
import re
import shutil
import socket
import subprocess

import pytest
import redis
from tests.integration.clients.shrinking import KEYS, ask, assert_keys, deploy, kill, run, write_keys, write_spec
from tests.kit.engines.releases import release_or_skip
from tests.kit.failures.bad_disks import damage, kill_all
from tests.kit.hints.advice import advised
from tests.kit.projects.ansible_runs import Played
from tests.kit.projects.environments import NEXT, SHARDWRIGHT, logs_in
from tests.kit.projects.local_cluster import claimed
from tests.kit.waiting import wait_for
from tests.released.record import check_out

pytestmark = [pytest.mark.engine, pytest.mark.timeout(900)]


@pytest.fixture
def local(tmp_path):
    with claimed(tmp_path) as local:
        yield local


@pytest.fixture
def binary():
    return release_or_skip("redis", "7.0")


def listens(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def assert_only_members_run(local, count):
    """Returns the ports of the others."""
    running = [port for port in local.ports if listens(port)]
    assert len(running) == count
    for port in running:
        nodes = ask(port, "CLUSTER NODES")
        assert sorted(nodes) == [f"127.0.0.1:{member}" for member in sorted(running)]
        assert [address for address, node in nodes.items() if not node["slots"] and "slave" not in node["flags"]] == []
    return [port for port in local.ports if port not in running]


def assert_unchanged(local):
    assert "nothing was changed" in run(local, "deploy").out


def with_first_port_stopped(local, binary, more=""):
    """Three members, and a stopped spare to which a first deploy would have given a shard. Returns its port."""
    spare, *members = local.ports[:4]
    local.ports = members
    deploy(local, 3, 0, more=more, binary=binary)
    write_keys(local)
    local.ports = [*members, spare]
    deploy(local, 3, 0, more=more, binary=binary)
    spec = (local.directory / "cluster.yml").read_text()
    local.write(spec.replace(str(local.ports), str([spare, *members])))
    assert assert_only_members_run(local, 3) == [spare]
    return spare


@pytest.mark.long
def test_a_shrink_stops_the_spares_and_a_growth_starts_those_that_it_needs(local, binary):
    local.ports = local.ports[:5]
    deploy(local, 4, 0, binary=binary)
    assert_only_members_run(local, 4)
    write_keys(local)

    write_spec(local, 3, 0, binary=binary)
    plan = local.shardwright("plan", ".", "--full").out
    assert run(local, "deploy").proved
    spares = assert_only_members_run(local, 3)
    named = [int(port) for port in re.findall(r"stop the spare here:\d+ at 127.0.0.1:(\d+)", plan)]
    assert len(named) == 1
    assert named[0] in spares
    assert_unchanged(local)

    deploy(local, 4, 0, binary=binary)
    assert_only_members_run(local, 4)
    assert_keys(local)


@pytest.mark.long
def test_the_verbs_leave_a_stopped_spare_out(local, binary):
    spare = with_first_port_stopped(local, binary)
    assert_unchanged(local)
    assert str(spare) not in run(local, "connect").out
    assert re.search(rf"here:{spare} +stopped spare", run(local, "status").out)
    report = json.loads(run(local, "verify", "--json").out)
    assert [finding for finding in report["findings"] if str(spare) in finding["message"]] == []
    for verb in ("plan", "drift", "apply", "restart --allow restarts-without-replica", "backup --to backups"):
        run(local, *verb.split())
    run(local, "stop", "--allow", "stops-servers")
    run(local, "start")
    assert assert_only_members_run(local, 3) == [spare]

    for port in local.ports[:3]:
        ask(port, "SAVE")
    kill(local.ports[:3])
    assert run(local, "deploy").proved
    assert assert_only_members_run(local, 3) == [spare]
    assert_keys(local)
    run(local, "remove", "--allow", "stops-servers", "--delete-data", local.name)
    assert not local.servers()


@pytest.mark.long
def test_ansible_leaves_a_stopped_spare_out_until_a_growth(local, binary):
    spare = with_first_port_stopped(local, binary)
    spec = (local.directory / "cluster.yml").read_text()
    assert (again := Played(local.directory, spec).play("-v")).changed_nothing, again
    assert f"redis://127.0.0.1:{local.ports[0]}" in again.out
    assert f"redis://127.0.0.1:{spare}" not in again.out
    assert assert_only_members_run(local, 3) == [spare]

    grown = Played(local.directory, spec.replace("shards: 3", "shards: 4"))
    assert (checked := grown.play("--check", "--diff")).code == 0, checked
    assert f"start here:{spare}" in checked.out
    assert not listens(spare)
    assert (done := grown.play()).proved, done
    assert_only_members_run(local, 4)

    assert (done := Played(local.directory, spec).play()).proved, done
    assert_only_members_run(local, 3)
    assert (again := Played(local.directory, spec).play()).changed_nothing, again
    local.ports = [port for port in local.ports if listens(port)]
    assert_keys(local)


@pytest.mark.long
def test_a_stopped_spare_joins_with_what_has_changed_meanwhile(local, binary):
    spare = with_first_port_stopped(local, binary, "persistence: {aof: false}")
    spec = (local.directory / "cluster.yml").read_text().replace("{aof: false}", "{aof: true}\nsettings: {hz: 20}")
    login = "password: {env: SHARDWRIGHT_PASSWORD}"
    local.write(spec.replace(login, "password: {env: NEXT_PASSWORD}, previous: {env: SHARDWRIGHT_PASSWORD}"))
    assert run(local, "deploy").proved
    spec = spec.replace(login, "password: {env: NEXT_PASSWORD}")
    local.write(spec)
    assert run(local, "deploy").proved
    assert_unchanged(local)
    run(local, "drift")
    assert not listens(spare)

    local.write(spec.replace("shards: 3", "shards: 4"))
    assert f"start here:{spare}" in local.shardwright("plan", ".", "--full").out
    assert run(local, "deploy").proved
    assert logs_in("127.0.0.1", spare, NEXT)
    with redis.Redis("127.0.0.1", spare, password=NEXT) as server:
        assert server.config_get("hz", "appendonly") == {"hz": "20", "appendonly": "yes"}
        assert server.dbsize() > 0
    assert_unchanged(local)


@pytest.mark.long
def test_a_stopped_spare_replaces_a_lost_member(local, binary):
    fields = {"more": "settings: {cluster-node-timeout: 3000}", "binary": binary}
    local.ports = list(range(local.ports[0], local.ports[0] + 8))
    deploy(local, 3, **fields)
    write_keys(local)
    spares = assert_only_members_run(local, 6)
    lost = next(port for port in local.ports[1:] if port not in spares and ask(port, "ROLE")[0] == "slave")
    kill([lost])
    local.ports.remove(lost)
    wait_for(lambda: ask(local.ports[0], "CLUSTER NODES")[f"127.0.0.1:{lost}"]["flags"] == "slave,fail")
    deploy(local, 3, **fields)
    assert len(assert_only_members_run(local, 6)) == 1
    assert_keys(local)


@pytest.mark.long
def test_a_cluster_with_a_stopped_spare_changes_to_valkey_and_grows(local, binary):
    spare = with_first_port_stopped(local, binary)
    write_spec(local, 3, 0)
    assert run(local, "deploy", "--allow", "switches-to-valkey,restarts-without-replica").proved
    assert assert_only_members_run(local, 3) == [spare]
    assert_unchanged(local)
    deploy(local, 4, 0)
    assert_only_members_run(local, 4)
    assert_keys(local)


@pytest.mark.long
def test_a_cluster_with_a_stopped_spare_is_rebuilt(local, binary):
    with_first_port_stopped(local, binary)
    run(local, "backup", "--to", "backups")
    local.end()
    shutil.rmtree(local.base)
    assert run(local, "deploy", "--from-backup", "backups").proved
    assert_only_members_run(local, 3)
    local.ports.sort()
    assert_keys(local)
    assert_unchanged(local)


@pytest.mark.long
def test_a_cluster_with_a_stopped_spare_is_restored_while_it_runs_and_over_damaged_files(local, binary):
    spare = with_first_port_stopped(local, binary, "persistence: {aof: false}")
    members = local.ports[:3]
    run(local, "backup", "--to", "backups")
    for options in ("--keys key-*", "--into running --allow serves-partial-data"):
        for port in members:
            ask(port, "FLUSHALL")
        run(local, "restore", "--from", "backups", "--server", str(binary), *options.split())
        assert_keys(local)
        assert assert_only_members_run(local, 3) == [spare]

    for port in members:
        ask(port, "SAVE")
    kill_all(local)
    for port in members:
        damage(local, port)
    assert run(local, "restore", "--from", "backups", "--into", "new", "--allow", "loses-shard").proved
    (stopped,) = assert_only_members_run(local, 3)
    local.ports.remove(stopped)
    assert_keys(local)


@pytest.mark.long
def test_a_running_spare_that_clients_have_used_stops_only_with_consent(local, binary, tmp_path_factory):
    local.ports = local.ports[:5]
    variables = local.environ() | {
        "PYTHONPATH": str(check_out("0.7.0", tmp_path_factory.mktemp("old") / "code").parent)
    }
    for shards in (5, 3):
        write_spec(local, shards, 0, binary=binary)
        subprocess.run([SHARDWRIGHT, "deploy", "."], cwd=local.directory, env=variables, check=True, timeout=600)
    write_keys(local)
    nodes = ask(local.ports[0], "CLUSTER NODES")
    used, unused = (port for port in local.ports if not nodes[f"127.0.0.1:{port}"]["slots"])
    _, *hinted = advised("spare-in-cluster", run(local, "verify").out, "shardwright deploy").split()
    with pytest.raises(redis.exceptions.MovedError):
        ask(used, "GET", KEYS[0])

    write_spec(local, 3, 0, more="settings: {hz: 20}", binary=binary)
    for words in (("plan", "."), hinted, hinted):
        result = local.shardwright(*words)
        assert result.code == 4, result
        assert f"disconnects-clients: the spare here:{used} (127.0.0.1:{used})" in result.out + result.err
    assert not listens(unused)
    assert ask(used, "CONFIG GET", "hz") == {"hz": "20"}
    with pytest.raises(redis.exceptions.MovedError):
        ask(used, "GET", KEYS[0])

    assert run(local, "deploy", "--allow", "disconnects-clients").proved
    assert_only_members_run(local, 3)
    assert_keys(local)
