"""`restart`, `stop` and `start` on this machine, as a user types them. redis-py and /proc judge."""

import os
import signal

import pytest
import redis
from tests.kit.hints.advice import advised
from tests.kit.projects.environments import CANARY, Result, client
from tests.kit.projects.local_cluster import claimed, read_until
from tests.kit.traffic.writer import writing
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.engine, pytest.mark.timeout(600)]

SNAPSHOTS = 'persistence: {aof: false, save: ["3600 1"]}'
NOTHING = "persistence: {aof: false, save: []}"
STOP = ("stop", ".", "--allow", "stops-servers")
SMALL = """\
name: {name}
engine: bundled
spread: none
hosts: [{{name: here, address: 127.0.0.1, connect: "@local", ports: {ports}}}]
ssh: {{sudo: false}}
service_manager: direct
user: ""
paths: {{base: ./base}}
security: {{password: {{env: SHARDWRIGHT_PASSWORD}}}}
"""


@pytest.fixture
def local(tmp_path):
    with claimed(tmp_path) as made:
        yield made


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    """It keeps only snapshots, and takes none by itself during a test."""
    with claimed(tmp_path_factory.mktemp("power")) as made:
        made.write(made.spec(SNAPSHOTS))
        assert (done := made.shardwright("deploy", ".")).proved, done
        yield made


def at(port):
    return client("127.0.0.1", port)


def says(result: Result, code: int, words: str) -> bool:
    return result.code == code and words in result.out + result.err


def roles(local):
    """Each election raises the epoch, even one that ends with the same primary."""
    epochs = {port: at(port).execute_command("CLUSTER INFO")["cluster_current_epoch"] for port in local.ports}
    return {port: at(port).info().get("master_port") for port in local.ports}, max(map(int, epochs.values()))


def processes(local):
    return {port: at(port).info()["run_id"] for port in local.ports}


def missing(local, acknowledged):
    with redis.RedisCluster("127.0.0.1", local.ports[0], password=CANARY, decode_responses=True) as reader:
        found = reader.mget_nonatomic([*acknowledged])
    return [key for key, value in zip(acknowledged, found, strict=True) if value != acknowledged[key]]


def keys(local):
    return sum(at(port).dbsize() for port in local.ports)


def hide_keys(local, names):
    """Move these keys of one slot to another primary, and let both ends forget the move. Returns that primary."""
    with redis.RedisCluster("127.0.0.1", local.ports[0], password=CANARY) as writer:
        writer.mset(dict.fromkeys(names, "v"))
        slot, owner = writer.keyslot(names[0]), writer.get_node_from_key(names[0]).port
        other = next(node.port for node in writer.get_primaries() if node.port != owner)
    source, target = at(owner), at(other)
    target.execute_command("CLUSTER SETSLOT", slot, "IMPORTING", source.cluster("myid"))
    source.execute_command("CLUSTER SETSLOT", slot, "MIGRATING", target.cluster("myid"))
    source.migrate("127.0.0.1", other, names, 0, 60_000, auth=CANARY)
    for end in (source, target):
        end.execute_command("CLUSTER SETSLOT", slot, "STABLE")
    return target


@pytest.mark.covers("`stop` and `remove` with hidden keys")
def test_no_verb_ends_a_server_whose_hidden_keys_its_next_start_would_delete(cluster):
    names = [f"{{hidden}}{n}" for n in range(10)]
    holder, before = hide_keys(cluster, names), processes(cluster)
    for words in (("restart", "."), ("remove", *STOP[1:]), STOP):
        refused = cluster.shardwright(*words)
        assert says(refused, 4, "has 10 keys that no client can reach"), refused
    assert processes(cluster) == before
    consent = advised("restart-deletes-keys", refused.out + refused.err, "--allow")
    assert says(done := cluster.shardwright(*STOP, *consent.split(), "--dry"), 0, "would stop"), done

    holder.execute_command(*advised("restart-deletes-keys", refused.out + refused.err, "CLUSTER").split())
    assert (done := cluster.shardwright("deploy", ".")).proved, done
    assert missing(cluster, dict.fromkeys(names, "v")) == []


@pytest.mark.covers("`restart`")
def test_one_primary_is_restarted_after_a_handover_and_no_other(cluster):
    before, primary = processes(cluster), next(port for port, above in roles(cluster)[0].items() if above is None)
    assert says(done := cluster.shardwright("restart", ".", f"here:{primary}", "--dry"), 0, "fail over"), done
    assert processes(cluster) == before
    with writing(cluster.ports[0], CANARY, pause=0.01) as told:
        done = cluster.shardwright("restart", ".", f"here:{primary}")
    assert done.proved, done
    assert [port for port, process in processes(cluster).items() if process != before[port]] == [primary]
    assert at(primary).info()["role"] == "slave"
    assert (bool(told.acknowledged), missing(cluster, told.acknowledged)) == (True, [])


@pytest.mark.long
def test_a_restart_deploys_nothing(cluster):
    before = processes(cluster)
    cluster.write(cluster.spec(f"{SNAPSHOTS}\nsettings: {{timeout: 777}}"))
    done = cluster.shardwright("restart", ".")
    assert (done.code, processes(cluster), at(cluster.ports[0]).config_get("timeout")) == (4, before, {"timeout": "0"})
    assert cluster.shardwright(*advised("changes-pending", done.err, "shardwright").split()[1:]).proved
    assert cluster.shardwright("restart", ".", "--dry").code == 0


@pytest.mark.covers("`stop`, `start`")
def test_a_stop_under_a_writer_loses_nothing_and_a_start_has_the_same_primaries(cluster):
    before, known = roles(cluster), keys(cluster)
    assert says(done := cluster.shardwright("stop", "."), 4, "--allow stops-servers"), done
    with writing(cluster.ports[0], CANARY, pause=0.001) as told:
        wait_for(lambda: keys(cluster) > known)
        done = cluster.shardwright(*STOP)
    assert (says(done, 0, f"nothing of {cluster.name} runs"), cluster.servers()) == (True, []), done

    configuration = [cluster.config(port) for port in cluster.ports]
    refused = cluster.shardwright("restart", ".")
    assert (
        done := cluster.shardwright(*advised("deployment-stopped", refused.err, "shardwright").split()[1:])
    ).proved, done
    assert (roles(cluster), missing(cluster, told.acknowledged)) == (before, [])
    assert [cluster.config(port) for port in cluster.ports] == configuration
    loaded = {port: at(port).info()["rdb_last_load_keys_loaded"] for port in cluster.ports}
    assert all(loaded[port] == loaded[above] > 0 for port, above in before[0].items() if above), "replicas saved all"


@pytest.mark.long
@pytest.mark.parametrize("verb", ["stop", "start"])
@pytest.mark.parametrize("phase", ["replicas", "primaries"])
def test_a_killed_run_is_finished_by_the_next(cluster, verb, phase):
    before, words = roles(cluster), STOP if verb == "stop" else ("start", ".")
    with writing(cluster.ports[0], CANARY, pause=0.01) as told:
        if verb == "start":
            assert cluster.shardwright(*STOP).code == 0
        killed = cluster.start_shardwright(*words)
        read_until(killed, f"{verb} {phase}: here")
        killed.send_signal(signal.SIGKILL)
        killed.communicate()
        assert (done := cluster.shardwright(*words)).code == 0, done
    assert (done := cluster.shardwright("start", ".")).proved, done
    assert (roles(cluster), missing(cluster, told.acknowledged)) == (before, [])


@pytest.mark.long
def test_a_start_after_a_killed_stop_lets_clients_write_again(cluster):
    killed = cluster.start_shardwright(*STOP)
    read_until(killed, "stop replicas: here")
    killed.kill()
    killed.communicate()
    assert (done := cluster.shardwright("start", ".")).proved, done
    assert {at(port).info()["paused_actions"] for port in cluster.ports} == {"none"}


@pytest.mark.long
def test_all_servers_are_restarted_without_a_failed_write(cluster):
    before = processes(cluster)
    with writing(cluster.ports[0], CANARY, pause=0.01) as told:
        done = cluster.shardwright("restart", ".")
    assert done.proved, done
    assert not {*before.values()} & {*processes(cluster).values()}
    assert (told.failed, missing(cluster, told.acknowledged)) == ([], [])


@pytest.mark.covers("`remove` without persistence")
def test_a_removal_asks_before_it_deletes_keys_that_are_only_in_memory(local):
    port, spec = local.ports[0], SMALL.format(name=local.name, ports=local.ports[:1]) + "mode: standalone\n"
    removal = ("remove", *STOP[1:])
    local.write(spec + NOTHING)
    assert (done := local.shardwright("deploy", ".")).code == 0, done
    at(port).mset({f"key{n}": n for n in range(3001)})

    owner = at(port)
    owner.config_set("requirepass", "one that cluster.yml lacks")
    assert says(done := local.shardwright(*removal, "--dry"), 4, "restart-loses-keys: no answer from"), done
    owner.config_set("requirepass", CANARY)

    local.write(spec)  # persistence that was never deployed saves nothing
    refused = local.shardwright(*removal)
    assert says(refused, 4, "the removal deletes its 3,001 keys"), refused
    assert at(port).dbsize() == 3001

    done = local.shardwright(*removal, *advised("hazard-not-allowed", refused.err, "--allow").split())
    assert says(done, 0, "only in memory are gone"), done
    assert "data and logs are left" not in done.out + done.err
    assert local.servers() == []


@pytest.mark.long
def test_one_server_needs_a_consent_for_each_loss(local):
    port, spec = local.ports[0], SMALL.format(name=local.name, ports=local.ports[:1]) + "mode: standalone\n"
    local.write(spec)
    assert says(done := local.shardwright("start", "."), 4, "no deploy has set up"), done
    assert local.shardwright("deploy", ".").code == 0
    at(port).set("kept", "1")
    done = local.shardwright("restart", ".")
    assert (says(done, 4, "restarts-without-replica"), "--no-restart" in done.err) == (True, False), done
    for words in (("restart", ".", "--allow", "restarts-without-replica"), STOP, STOP, ("start", "."), ("start", ".")):
        assert (done := local.shardwright(*words)).code == 0, done
    assert at(port).get("kept") == "1"

    at(port).config_set("appendonly", "no", "shutdown-on-sigterm", "nosave")
    assert says(done := local.shardwright(*STOP), 4, "restart-loses-keys"), done


@pytest.mark.long
def test_a_server_that_hangs_needs_a_consent_and_its_kill_is_no_clean_stop(local):
    local.write(SMALL.format(name=local.name, ports=local.ports[:1]) + "mode: standalone\n")
    assert local.shardwright("deploy", ".").code == 0
    (pid,) = local.servers()
    os.kill(pid, signal.SIGSTOP)
    assert says(done := local.shardwright(*STOP), 4, "discards-writes"), done
    stop = local.start_shardwright(*STOP, "--allow", "discards-writes")
    read_until(stop, "stop primaries")
    os.kill(pid, signal.SIGKILL)
    errors = stop.stderr.read()
    assert stop.wait() == 5, errors
    assert local.shardwright(*advised("stop-incomplete", errors, "shardwright").split()[1:]).code == 0
    stop.communicate()


@pytest.mark.long
def test_without_persistence_the_keys_need_a_consent(local):
    local.write(
        SMALL.format(name=local.name, ports=local.ports[:3]) + f"shards: 3\nreplicas: 0\nbus_offset: 10\n{NOTHING}"
    )
    assert (done := local.shardwright("deploy", ".")).proved, done
    assert says(done := local.shardwright(*STOP), 4, "restart-loses-keys"), done
    assert (done := local.shardwright(*STOP, "--allow", "restart-loses-keys")).code == 0, done
    assert (done := local.shardwright("start", ".")).proved, done


@pytest.mark.long
def test_a_start_after_a_crash_of_all_lets_the_guard_find_the_newest_data(local):
    local.write(SMALL.format(name=local.name, ports=local.ports[:3]) + "mode: sentinel\nsentinel: {down_after: 2}")
    assert (done := local.shardwright("deploy", ".")).code == 0, done
    with at(local.ports[0]) as primary:
        assert (primary.set("kept", "1"), primary.execute_command("WAITAOF", 1, 2, 30_000)) == (True, [1, 2])
    local.end()
    assert says(done := local.shardwright("start", "."), 0, "start all others"), done
    assert [at(port).get("kept") for port in local.ports[:3]] == ["1"] * 3


@pytest.mark.long
def test_a_restart_spares_full_syncs_the_delay_and_restores_it(local):
    local.write(local.spec("persistence: {aof: true}"))
    assert (done := local.shardwright("deploy", ".")).proved, done
    logs = [*local.base.rglob("*.log")]
    for log in logs:
        log.write_text("")
    assert (done := local.shardwright("restart", ".")).proved, done
    lines = "".join(log.read_text() for log in logs)
    assert lines.count("Starting BGSAVE for SYNC") == 6
    assert "Delay next BGSAVE" not in lines
    for port in local.ports:
        settings = at(port).config_get("repl-diskless-sync-*")
        assert settings == {"repl-diskless-sync-delay": "5", "repl-diskless-sync-max-replicas": "0"}
