"""One primary, two replicas and three Sentinels on this machine, deployed as a user deploys them.

Judged by redis-py's Sentinel client, as an application uses it.
"""

from __future__ import annotations

import json
import re
import shutil
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack, closing
from pathlib import Path

import pytest
import redis
from tests.docs.pages import blocks
from tests.kit.engines.releases import release_or_skip
from tests.kit.hints.advice import advised
from tests.kit.monitoring.metrics import EXPORTER, alert_metrics, labels, scrape
from tests.kit.ports import block
from tests.kit.processes import kill_working_in
from tests.kit.projects.certificates import openssl, served_certificate
from tests.kit.projects.environments import CANARY, NEXT, ROOT, logs_in, watched_arguments
from tests.kit.projects.local_sentinels import LIMIT, Deployment, is_proved
from tests.kit.traffic.replica_reads import read_during_first_sync
from tests.kit.traffic.writer import writing
from tests.kit.waiting import await_replication, wait_for

pytestmark = pytest.mark.engine


@pytest.fixture(scope="module")
def deployed(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Deployment]:
    """Formed once; every test leaves it proved."""
    with block(3) as ports:
        made = Deployment(tmp_path_factory.mktemp("sentinels"), ports)
        try:
            with watched_arguments("can4ry-") as seen:
                first = made.run()
            assert is_proved(first), first
            assert seen == []
            assert CANARY not in repr(first)
            yield made
        finally:
            made.end()


def test_an_application_finds_the_primary_and_a_second_run_changes_nothing(deployed: Deployment) -> None:
    first, *others = deployed.ports
    assert deployed.primary() == first
    assert deployed.replicas() == {*others}
    deployed.client.master_for("cache").set("greeting", "hello")
    await_replication(deployed.at(first), 2)
    assert [deployed.at(port).get("greeting") for port in others] == ["hello"] * 2
    for port in deployed.ports:
        assert deployed.at(port + 20_000).execute_command("SENTINEL CKQUORUM cache").startswith("OK 3 usable Sentinels")
        assert not logs_in("127.0.0.1", port, None)
        assert not logs_in("127.0.0.1", port + 20_000, None)
    assert deployed.run().changed_nothing


def test_the_pages_client_works_with_the_password_that_it_tells_how_to_give(deployed: Deployment) -> None:
    (example,) = blocks((ROOT / "docs/start/sentinel.md").read_text("utf-8"), "python")
    for shown, port in zip((27100, 27101, 27102), deployed.ports, strict=True):
        example = example.replace(str(shown), str(port + 20_000))
    example = example.replace(")])", ')], password=WORD, sentinel_kwargs={"password": WORD})')
    script = f"WORD = {CANARY!r}\n{example}"  # by stdin: tests look for this password in command lines
    done = subprocess.run([sys.executable, "-"], input=script, capture_output=True, text=True, timeout=30, check=False)
    assert (done.stdout, done.stderr) == ("b'hello'\n", "")


@pytest.mark.long
def test_after_a_failover_the_new_primary_stays_and_the_old_one_follows_it(deployed: Deployment) -> None:
    old = deployed.primary()
    deployed.kill(old)
    wait_for(lambda: deployed.primary() not in (0, old), limit=LIMIT)
    new = deployed.primary()
    wait_for(lambda: deployed.at(new).role()[0] == "master", limit=LIMIT)
    found = deployed.run("verify")
    assert (found.code, "node-silent" in found.out) == (1, True), found
    again = deployed.run()
    assert is_proved(again), again
    assert deployed.primary() == new
    assert deployed.at(old).role()[:3] == ["slave", "127.0.0.1", new]
    assert deployed.run().changed_nothing


@pytest.mark.parametrize("reinstalled", [False, True])
@pytest.mark.long
def test_a_primary_that_died_a_moment_ago_does_not_take_its_replicas_back_in_time(
    deployed: Deployment, reinstalled: bool
) -> None:
    """Its disk is emptied, which is the worst that a crash can leave; started as the primary it would empty the others.

    The Sentinels need longer to notice than the deploy to get there.
    """
    old = deployed.primary()
    for port in deployed.ports:
        deployed.at(port + 20_000).sentinel_set("cache", "down-after-milliseconds", 8000)
    with deployed.at(old).pipeline(transaction=False) as writes:
        for number in range(1000):
            writes.set(f"k{number}", number)
        writes.execute()
    await_replication(deployed.at(old), 2)
    deployed.kill(old)
    data = deployed.base / f"data/{deployed.name}/{old}"
    shutil.rmtree(data / "appendonlydir")
    (data / "dump.rdb").unlink(missing_ok=True)
    if reinstalled:
        shutil.rmtree(data)
        (deployed.base / f"config/{deployed.name}/{old}.expected").unlink()
    again = deployed.run()
    assert is_proved(again), again
    assert deployed.primary() != old
    assert [deployed.at(port).exists("k0", "k999") for port in deployed.ports] == [2, 2, 2]


@pytest.mark.long
def test_an_empty_replica_is_offered_to_readers_only_once_it_has_its_copy(deployed: Deployment) -> None:
    """No run takes part, so the guard alone must end that."""
    primary, empty = deployed.at(deployed.primary()), min(deployed.replicas())
    primary.set("greeting", "hello")
    await_replication(primary, 2)
    primary.config_set("repl-diskless-sync-delay", 3600)
    try:
        deployed.kill(empty)
        data = deployed.base / f"data/{deployed.name}/{empty}"
        shutil.rmtree(data / "appendonlydir")
        (data / "dump.rdb").unlink(missing_ok=True)
        deployed.script("service", "start", empty)
        sentinels = [deployed.at(port + 20_000) for port in deployed.ports]
        assert read_during_first_sync(deployed.at(empty), sentinels, deployed.client, "greeting") == {b"hello"}
    finally:
        primary.config_set("repl-diskless-sync-delay", 0)
    wait_for(lambda: empty in deployed.replicas(), limit=LIMIT)
    assert deployed.at(empty).get("greeting") == "hello"
    assert is_proved(deployed.run())


@pytest.mark.long
@pytest.mark.parametrize("killed", ["nothing", "run", "guard"])
def test_a_new_replica_is_offered_after_its_sync_by_the_run_or_by_the_guard(tmp_path: Path, killed: str) -> None:
    with block(4) as ports, ExitStack() as stack:
        made = Deployment(tmp_path, ports[:3])
        stack.callback(made.end)
        stack.callback(made.end_runs)
        assert is_proved(made.run())
        primary, new, spec = made.at(made.primary()), made.at(ports[3]), made.spec("replicas: 3")
        primary.set("greeting", "hello")
        await_replication(primary, 2)
        primary.config_set("repl-diskless-sync-delay", 3600)
        made.write(spec.replace(str(made.ports), str([*ports])))
        run = made.start_shardwright("deploy", ".")
        wait_for(lambda: primary.info("replication")["connected_slaves"] == 3, limit=LIMIT)
        sentinels = [made.at(port + 20_000) for port in made.ports]
        assert read_during_first_sync(new, sentinels, made.client, "greeting") == {b"hello"}

        if killed == "run":
            run.kill()
        if killed == "guard":  # without its user, it can do no more than a dead one
            new.acl_deluser("shardwright:guard")
        primary.config_set("repl-diskless-sync-delay", 0)
        said = run.communicate(timeout=LIMIT)
        if killed == "run":
            wait_for(lambda: ports[3] in made.replicas(), limit=LIMIT)
        else:
            assert run.returncode == 0, said
        assert ports[3] in made.replicas()
        assert new.get("greeting") == "hello"


def stop_under_a_writer(made: Deployment, ca: Path | None = None) -> None:
    """Stop the primary, and start it again. No Sentinel misses it in time, so only a handover can replace it."""
    old, watching = made.primary(), [port + 20_000 for port in made.ports[:3]]
    for port in watching:
        made.at(port).sentinel_set("cache", "down-after-milliseconds", 60_000)
    with writing(watching, CANARY, ca=ca, name="cache") as told:
        said = made.script("service", "stop", old)
        assert "has taken over before this server stops" in said
        (new,) = [port for port in made.ports if port != old and made.at(port).role()[0] == "master"]
        assert {int(made.at(port).sentinel_master("cache")["port"]) for port in watching} == {new}
        keys = made.at(new).info("commandstats")["cmdstat_set"]["calls"]
        wait_for(lambda: made.at(new).info("commandstats")["cmdstat_set"]["calls"] > keys + 1, limit=LIMIT)
    print(f"\nlongest time without a write: {told.gap:.2f} s")
    assert made.at(new).mget([*told.acknowledged]) == [*told.acknowledged.values()] != []
    for port in watching:  # nobody else can tell the server whom to follow
        made.script("service", "stop", port)
    made.script("service", "start", old)
    wait_for(lambda: made.at(old).info("replication").get("master_link_status") == "up", limit=LIMIT)
    assert made.at(old).role()[:3] == ["slave", "127.0.0.1", new]


@pytest.mark.long
def test_no_sentinel_has_a_stale_role_when_a_stopping_primary_hands_over(tmp_path):
    """Such a Sentinel takes the promoted replica for one that was a primary all along, and demotes it."""
    with block(3) as ports, ExitStack() as stack:
        made = Deployment(tmp_path, ports)
        stack.callback(made.end)
        made.write(made.spec(down_after=60))
        assert is_proved(made.run())
        primary, replica, sentinel = ports[0], made.at(ports[1]), made.at(ports[0] + 20_000)
        sentinel.execute_command("SENTINEL DEBUG INFO-PERIOD 100")
        replica.replicaof("NO", "ONE")
        wait_for(lambda: any(row["role-reported"] == "master" for row in sentinel.sentinel_slaves("cache")))
        sentinel.execute_command("SENTINEL DEBUG INFO-PERIOD 600000")
        replica.replicaof("127.0.0.1", primary)
        wait_for(lambda: made.at(primary).info().get("slave1", {}).get("state") == "online")
        events = stack.enter_context(sentinel.pubsub(ignore_subscribe_messages=True))
        events.subscribe("+role-change", "+switch-master")

        assert "has taken over before this server stops" in made.script("service", "stop", primary)
        assert next(events.listen())["data"].endswith("new reported role is slave")


def test_a_primary_hands_over_before_it_stops_and_returns_as_a_replica(deployed: Deployment) -> None:
    stop_under_a_writer(deployed)
    again = deployed.run()
    assert is_proved(again), again


@pytest.mark.long
def test_sentinels_answer_as_redis_while_their_servers_do(tmp_path: Path) -> None:
    with block(3) as ports, ExitStack() as stack:
        made = Deployment(tmp_path, ports)
        stack.callback(made.end)
        assert is_proved(made.run())
        runs = [made.at(port).info()["run_id"] for port in ports]
        everyone = [*ports, *(port + 20_000 for port in ports)]
        for more, name in (("settings: {extended-redis-compatibility: yes}", "redis"), ("", "valkey")):
            made.write(made.spec(more))
            assert is_proved(made.run())
            assert [made.at(port).execute_command("HELLO", 3)["server"] for port in everyone] == [name] * 6
            assert made.run().changed_nothing
        assert [made.at(port).info()["run_id"] for port in ports] == runs


@pytest.mark.long
def test_a_typo_in_a_sentinels_own_file_is_named_and_without_the_file_it_is_told_again(deployed: Deployment) -> None:
    port = deployed.ports[1] + 20_000
    deployed.kill(port)
    file = deployed.base / f"data/{deployed.name}/{port}/started.conf"
    file.write_text(file.read_text().replace("sentinel config-epoch", "sentinel config-epok"))
    failed = deployed.run()
    line = next(n for n, text in enumerate(file.read_text().splitlines(), 1) if "config-epok" in text)
    assert (failed.code, "[sentinel-file-invalid]" in failed.err) == (5, True), failed
    assert f"{file}, at line {line} (Unrecognized sentinel" in " ".join(failed.err.split()), failed
    file.unlink()
    again = deployed.run()
    assert "sentinel watch" in (deployed.directory / "reports/latest.json").read_text()
    # The others still know the lost identity. They replace it by the new one at the same address.
    assert is_proved(again), again
    assert deployed.run().changed_nothing


@pytest.mark.long
def test_a_second_writable_server_is_found_and_repaired(deployed: Deployment) -> None:
    primary = deployed.primary()
    other = next(port for port in deployed.ports if port != primary)
    deployed.at(other).config_set("min-replicas-to-write", 0)
    deployed.at(other).replicaof("NO", "ONE")
    found = deployed.shardwright("verify", ".")
    assert found.code == 1
    deployed.at(other).config_set("min-replicas-to-write", 1)
    again = deployed.shardwright(*advised("writes-accepted-twice", found.out, "shardwright").split()[1:])
    assert is_proved(again), again
    assert deployed.primary() == primary
    assert deployed.at(other).role()[0] == "slave"


@pytest.mark.long
def test_changed_options_and_settings_reach_sentinels_and_servers(deployed: Deployment) -> None:
    deployed.write(deployed.spec("settings: {maxmemory: 300mb, tcp-backlog: 600}", down_after=3))
    with writing([port + 20_000 for port in deployed.ports], CANARY, name="cache") as told:
        changed = deployed.run()
    assert is_proved(changed), changed
    assert told.misread == []
    with deployed.at(deployed.primary()) as primary:
        assert [key for key, value in told.acknowledged.items() if primary.get(key) != value] == []
    for port in deployed.ports:
        said = deployed.at(port + 20_000).sentinel_master("cache")
        assert said["down-after-milliseconds"] == 3000
        found = deployed.at(port).config_get("maxmemory", "tcp-backlog")
        assert found == {"maxmemory": str(300 << 20), "tcp-backlog": "600"}
    assert deployed.run().changed_nothing


@pytest.mark.long
def test_settings_that_would_disconnect_clients_change_neither_files_nor_servers(deployed: Deployment) -> None:
    files = {file: file.read_text() for file in (deployed.base / "config").rglob("*.conf")}
    assert len(files) >= 3
    before, port = (deployed.directory / "cluster.yml").read_text(), deployed.primary()
    with deployed.at(port) as idle, deployed.at(port) as primary, closing(primary.pubsub()) as subscriber:
        idle.ping()
        subscriber.subscribe("news")
        wait_for(lambda: primary.pubsub_numsub("news") == [("news", 1)], "it has subscribed")
        while not any(int(row["omem"]) > 2 << 20 for row in primary.client_list("pubsub")):  # it reads nothing
            assert primary.publish("news", "x" * 500_000) == 1
        wait_for(lambda: any(int(row["idle"]) > 1 for row in primary.client_list("normal")), "a client is idle")
        deployed.write(
            deployed.spec("settings: {timeout: 1, client-output-buffer-limit: pubsub 1mb 0 0}", down_after=3)
        )
        refused = deployed.run()
        deployed.write(before)
        assert refused.code == 4, refused
        for words in ("idle clients are disconnected", "1 clients of the class pubsub", "nothing was changed"):
            assert words in " ".join(str(refused).split())
        assert primary.config_get("timeout") == {"timeout": "0"}
        assert len(primary.client_list("pubsub")) >= 1
    assert {file: file.read_text() for file in files} == files


@pytest.mark.long
def test_the_password_is_changed_there_and_back(deployed: Deployment) -> None:
    usual, everyone = deployed.spec(), [*deployed.ports, *(port + 20_000 for port in deployed.ports)]
    now = "{password: {env: SHARDWRIGHT_PASSWORD}}"
    assert now in usual
    deployed.write(usual.replace(now, "{password: {env: NEXT_PASSWORD}, previous: {env: SHARDWRIGHT_PASSWORD}}"))
    with watched_arguments("can4ry-") as seen:
        both = deployed.run()
    assert is_proved(both), both
    assert seen == []
    assert all(logs_in("127.0.0.1", port, word) for port in everyone for word in (CANARY, NEXT))
    deployed.write(usual.replace(now, "{password: {env: SHARDWRIGHT_PASSWORD}, retired: {env: NEXT_PASSWORD}}"))
    back = deployed.run()
    assert is_proved(back), back
    assert [(logs_in("127.0.0.1", port, CANARY), logs_in("127.0.0.1", port, NEXT)) for port in everyone] == [
        (True, False)
    ] * 6
    deployed.write(usual)


@pytest.mark.long
@pytest.mark.skipif(not shutil.which("haproxy"), reason="no haproxy here")
def test_haproxy_leads_to_the_primary_and_nowhere_without_a_majority(deployed: Deployment) -> None:
    usual, old = deployed.spec(), deployed.primary()
    more = "users: {metrics: {role: exporter, password: {env: NEXT_PASSWORD}}}\nhaproxy: {port_offset: 5}"
    deployed.write(deployed.spec(more))
    assert is_proved(deployed.run())
    proxies = [deployed.at(port + 5) for port in deployed.ports]

    def leading() -> set[int]:
        """The ports of the servers that the proxies lead to; 0: none."""
        found = set()
        for proxy in proxies:
            try:
                assert proxy.role()[0] == "master"
                found.add(int(proxy.config_get("port")["port"]))
            except redis.ConnectionError:
                found.add(0)
            proxy.close()
        return found

    assert leading() == {old}, "the deploy waits for the proxies"
    printed = deployed.shardwright("connect", ".").err
    assert "ask them for the primary cache" in printed
    assert f"haproxy: {' '.join(f'redis://127.0.0.1:{port + 5}' for port in deployed.ports)}\n" in printed
    with deployed.at(old + 5).client() as held:
        assert held.set("through", "haproxy")
        for port in deployed.ports[1:]:
            deployed.kill(port + 20_000)
        wait_for(lambda: leading() == {0}, limit=LIMIT)
        with pytest.raises(redis.ConnectionError):
            held.ping()
    assert deployed.at(old).role()[0] == "master", "only the Sentinels are gone"
    assert "[proxy-not-routing]" in deployed.shardwright("verify", ".").out
    assert is_proved(deployed.run())

    wait_for(lambda: leading() == {old}, limit=LIMIT)
    deployed.kill(old)
    wait_for(lambda: len(leading() - {0, old}) == 1 and 0 not in leading(), limit=LIMIT)
    assert leading() == {deployed.primary()}
    assert proxies[0].get("through") == "haproxy"
    for port in {*deployed.ports} - {old}:
        deployed.at(port).acl_deluser("metrics")  # the server that starts again does not have it
    deployed.write(usual)
    refused = deployed.run()
    assert (refused.code, "disconnects-clients" in refused.err) == (4, True), refused
    assert is_proved(deployed.run("cluster", "--data", "allow=disconnects-clients"))


@pytest.mark.long
@pytest.mark.skipif(not shutil.which("haproxy"), reason="no haproxy here")
def test_the_address_for_reads_never_leads_to_a_replica_that_the_guard_holds(deployed: Deployment) -> None:
    usual = deployed.spec()
    deployed.write(deployed.spec("haproxy: {port_offset: 5, read_port_offset: 10000}"))
    first = deployed.run()
    assert is_proved(first), first
    assert f"for reads: redis://127.0.0.1:{deployed.ports[0] + 10_000} " in first.out
    assert "only read reach a replica that is in sync through 3" in deployed.shardwright("verify", ".", "--json").out
    primary = deployed.at(deployed.primary())
    primary.set("read", "me")
    await_replication(primary, 2)
    emptied, other = sorted({*deployed.ports} - {deployed.primary()})

    def reached() -> set[int]:
        ports = set()
        for proxy in deployed.ports * 2:
            with deployed.at(proxy + 10_000) as reader:
                assert reader.get("read") == "me"
                ports.add(reader.info("server")["tcp_port"])
        return ports

    primary.config_set("repl-diskless-sync-delay", 600)
    deployed.kill(emptied)
    shutil.rmtree(deployed.base / f"data/{deployed.name}/{emptied}/appendonlydir")
    (deployed.base / f"data/{deployed.name}/{emptied}/dump.rdb").unlink(missing_ok=True)
    deployed.script("service", "start", emptied)
    assert deployed.at(emptied).config_get("replica-priority") == {"replica-priority": "0"}
    time.sleep(1)  # for the next check of each proxy
    assert reached() == {other}
    primary.config_set("repl-diskless-sync-delay", 0)
    wait_for(lambda: reached() == {emptied, other}, "it is offered after its sync")

    kill_working_in(deployed.base / f"run/{deployed.name}/{deployed.ports[0] + 10_000}")
    assert "haproxy-reads does not route to a replica" in deployed.shardwright("verify", ".").out
    deployed.write(usual)
    assert is_proved(deployed.run("cluster", "--data", "allow=disconnects-clients"))


@pytest.mark.long
@pytest.mark.skipif(not EXPORTER.exists(), reason="no exporter here")
def test_exporters_report_what_servers_and_sentinels_say(deployed: Deployment) -> None:
    usual = deployed.spec()
    users = "users: {metrics: {role: exporter, password: {env: NEXT_PASSWORD}}}"
    deployed.write(deployed.spec(f"{users}\nexporter: {{port_offset: 5}}"))
    with watched_arguments("can4ry-") as seen:
        again = deployed.run()
    assert is_proved(again), again
    assert seen == []
    primary, names = deployed.primary(), set[str]()
    for port in deployed.ports:
        names |= {sample.partition("{")[0] for sample in scrape(port + 5) | scrape(port + 20_005)}
        page, said = scrape(port + 5), deployed.at(port).info()
        assert page["redis_up"] == 1
        assert labels(page, "redis_instance_info")["role"] == said["role"] == ("master" if port == primary else "slave")
        assert page["redis_connected_slaves"] == said["connected_slaves"] == (2 if port == primary else 0)
        page = scrape(port + 20_005)
        assert labels(page, "redis_sentinel_master_status")["master_address"] == f"127.0.0.1:{primary}"
        assert labels(page, "redis_sentinel_master_ckquorum_status")["message"].startswith("OK 3 usable Sentinels")
        denied = deployed.at(port).acl_log() + deployed.at(port + 20_000).acl_log()
        assert {one["object"] for one in denied if one["reason"] == "command"} <= {"slowlog|get", "slowlog|len"}
    assert {name for name in alert_metrics() - names if not name.startswith("redis_cluster_")} == set()
    listed = json.loads(deployed.shardwright("targets", ".").out)
    assert {(*one["targets"], one["labels"].get("shard")) for one in listed} == {
        (f"127.0.0.1:{port + at}", shard) for port in deployed.ports for at, shard in ((5, "cache"), (20_005, None))
    }
    assert deployed.run().changed_nothing
    deployed.write(usual)
    assert is_proved(deployed.run())
    with pytest.raises(OSError, match="refused"):
        scrape(primary + 5)
    for port in deployed.ports:
        deployed.at(port).acl_deluser("metrics")


@pytest.mark.long
def test_a_drill_kills_the_primary_and_leaves_all_as_it_was(deployed: Deployment) -> None:
    old = deployed.primary()
    consent = f"confirm_drill={deployed.name}"
    refused = deployed.run("drill", "--data", consent, "--data", "drill=host")
    assert (refused.code, "[drill-not-survivable]" in refused.err) == (4, True), refused
    done = deployed.run("drill", "--data", consent)
    assert is_proved(done), done
    report = json.loads((deployed.directory / "reports/latest.json").read_text())
    codes = {finding["code"] for finding in report["findings"]}
    assert {"drill-served-again", "drill-whole-again", "drill-nothing-lost"} <= codes, report
    assert "fail over from" in str(report["run"]["steps"])
    assert deployed.primary() == old
    assert [*deployed.at(old).scan_iter("shardwright:drill:*")] == []


@pytest.mark.long
def test_a_stop_and_a_start_of_all_keep_the_primary_and_every_write(deployed: Deployment) -> None:
    def elections() -> list[object]:
        files = (deployed.base.glob(f"data/**/{port + 20_000}/started.conf") for port in deployed.ports)
        return [re.findall(r"sentinel (?:current-epoch|monitor) .*", next(file).read_text()) for file in files]

    wait_for(deployed.primary, limit=LIMIT)
    primary, before = deployed.primary(), elections()
    offset = deployed.at(primary).info()["master_repl_offset"]
    with writing([port + 20_000 for port in deployed.ports], CANARY, name="cache") as told:
        wait_for(lambda: deployed.at(primary).info()["master_repl_offset"] > offset + 2000)
        stopped = deployed.shardwright("stop", ".", "--allow", "stops-servers")
    assert stopped.code == 0, stopped
    assert is_proved(started := deployed.shardwright("start", ".")), started
    assert (deployed.primary(), elections()) == (primary, before)
    assert deployed.at(primary).mget([*told.acknowledged]) == [*told.acknowledged.values()]


@pytest.mark.long
def test_a_restart_of_the_host_restarts_its_servers_and_sentinels(deployed: Deployment) -> None:
    def processes() -> set[str]:
        return {deployed.at(port + distance).info()["run_id"] for port in deployed.ports for distance in (0, 20_000)}

    before = processes()
    with writing([port + 20_000 for port in deployed.ports], CANARY, name="cache") as told:
        done = deployed.shardwright("restart", ".", "here")
    assert is_proved(done), done
    assert not before & processes()
    assert deployed.at(deployed.primary()).mget([*told.acknowledged]) == [*told.acknowledged.values()]


@pytest.mark.long
def test_the_primary_is_moved_as_asked(deployed: Deployment) -> None:
    target = next(port for port in deployed.ports if port != deployed.primary())
    planned = deployed.shardwright("plan", ".", "--primary", f"here:{target}")
    assert f"-> here:{target}" in planned.out, planned
    moved = deployed.shardwright("apply", ".", "--primary", f"here:{target}")
    assert is_proved(moved), moved
    assert deployed.primary() == target
    unknown = deployed.shardwright("apply", ".", "--primary", "elsewhere")
    assert (unknown.code, "[primary-unknown]" in unknown.err) == (2, True), unknown


@pytest.mark.long
def test_drift_is_found_and_a_saved_plan_undoes_it_unless_it_is_stale(deployed: Deployment) -> None:
    clean = deployed.run("drift")
    assert clean.code == 0, clean
    server, sentinel = deployed.at(deployed.ports[0]), deployed.at(deployed.ports[1] + 20_000)
    file = deployed.base / f"config/{deployed.name}/{deployed.ports[2] + 20_000}.conf"
    text = file.read_text()
    file.write_text(f"{text}loglevel debug\n")
    server.config_set("min-replicas-max-lag", 9)
    sentinel.sentinel_set("cache", "quorum", 3)
    found = deployed.run("drift")
    file.write_text(text)
    report = json.loads((deployed.directory / "reports/latest.json").read_text())
    errors = sorted(finding["code"] for finding in report["findings"] if finding["severity"] == "error")
    assert (found.code, errors) == (1, ["drift-file", "drift-setting", "sentinel-option"]), found

    deployed.shardwright("plan", ".", "--out", "plan.json")
    sentinel.sentinel_set("cache", "parallel-syncs", 2)
    stale = deployed.run("cluster", "--data", f"plan={deployed.directory}/plan.json")
    assert (stale.code, "other settings: parallel-syncs" in stale.err) == (4, True), stale
    assert sentinel.sentinel_master("cache")["quorum"] == 3
    sentinel.sentinel_set("cache", "parallel-syncs", 1)
    applied = deployed.run("cluster", "--data", f"plan={deployed.directory}/plan.json")
    assert is_proved(applied), applied
    assert sentinel.sentinel_master("cache")["quorum"] == 2


@pytest.mark.long
def test_a_stopped_deployment_takes_tls_and_then_a_new_certificate(deployed: Deployment) -> None:
    everyone = [*deployed.ports, *(port + 20_000 for port in deployed.ports)]
    deployed.at(deployed.primary()).set("kept", "yes")
    deployed.write(deployed.spec("tls: true"))
    refused = deployed.run()
    assert (refused.code, "[tls-changed]" in refused.err, "stop the cluster" in refused.err) == (4, True, True), refused
    deployed.write(deployed.spec())
    assert deployed.run("remove", "--data", "allow=stops-servers").code == 0
    deployed.write(deployed.spec("tls: true"))
    encrypted = deployed.run()
    assert is_proved(encrypted), encrypted
    ca, leaf = deployed.directory / "tls/ca.crt", deployed.directory / "tls/here.pem"
    deployed.ssl = {"ssl": True, "ssl_ca_certs": str(ca)}
    for port in everyone:
        with pytest.raises(redis.ConnectionError):
            logs_in("127.0.0.1", port, CANARY)  # without TLS
    assert [url.strip() for url in deployed.shardwright("connect", ".").out.splitlines()] == [
        f"rediss://127.0.0.1:{port}" for port in everyone[3:]
    ]
    assert deployed.client.master_for("cache").get("kept") == b"yes"

    with deployed.at(deployed.primary()).client() as held:
        before = held.client_id()
        leaf.unlink()
        renewed = deployed.run()
        assert is_proved(renewed), renewed
        assert held.client_id() == before
    assert {served_certificate(port, ca) for port in everyone} == {openssl("x509", text=leaf.read_text())}
    assert deployed.run().changed_nothing


@pytest.mark.long
def test_remove_asks_for_consent_and_leaves_nothing(deployed: Deployment) -> None:
    assert "stops-servers" in deployed.run("remove").err
    assert deployed.primary() in deployed.ports
    removed = deployed.run("remove", "--data", f"delete_data={deployed.name}")
    assert removed.code == 0, removed
    assert not [path for path in deployed.base.rglob("*") if path.is_file() and "/prefix/" not in str(path)]
    for port in deployed.ports:
        with pytest.raises(redis.ConnectionError):
            deployed.at(port).ping()


@pytest.mark.long
def test_a_primary_that_was_reinstalled_during_an_outage_of_all_empties_no_replica(tmp_path: Path) -> None:
    """No Sentinel answers when it starts, as in a first deploy."""
    with block(3) as ports:
        made = Deployment(tmp_path, ports)
        try:
            assert is_proved(made.run())
            old, heir = made.primary(), min(made.replicas())
            with made.at(old).client() as primary:
                assert (primary.set("kept", "yes"), primary.waitaof(1, 2, 4000)) == (True, [1, 2])
            made.end()
            for port in (old, old + 20_000):
                shutil.rmtree(made.base / f"data/{made.name}/{port}")
                (made.base / f"config/{made.name}/{port}.expected").unlink(missing_ok=True)
            done = made.run("cluster", "--data", f"primary=here:{heir}", "--data", "allow=discards-writes")
            assert is_proved(done), done
            assert [made.at(port).get("kept") for port in ports] == ["yes"] * 3
        finally:
            made.end()


USERS = """\
users:
  copy: {role: replication, password: {env: NEXT_PASSWORD}}
  watch: {role: sentinel, password: {file: watch}}"""


@pytest.mark.long
@pytest.mark.timeout(600)
@pytest.mark.parametrize("engine", ["bundled", "redis"])
def test_a_handover_with_tls_and_users_needs_no_sentinel_beside_the_primary(tmp_path: Path, engine: str) -> None:
    if engine == "redis":
        engine = f"{{product: redis, program: {release_or_skip('redis', '8.8')}}}"
    with block(4) as ports:
        made, ca = Deployment(tmp_path, ports), tmp_path / "tls/ca.crt"
        made.write(made.spec(f"{USERS}\ntls: true\nreplicas: 3", down_after=20).replace("bundled", engine))
        made.ssl = {"ssl": True, "ssl_ca_certs": str(ca)}
        (tmp_path / "watch").touch(0o600)
        (tmp_path / "watch").write_text(f"{CANARY} of the Sentinels")
        try:
            first = made.run("cluster", "--data", f"primary=here:{ports[3]}")
            assert first.code == 0, first
            assert made.primary() == ports[3]
            for port in ports[:3]:
                made.at(port).config_set("replica-priority", 0)
            assert "NOGOODSLAVE" in made.script("guard", "handover", ports[3])
            assert made.at(ports[3]).set("paused", "no"), "after a failed handover, writes continue"
            for port in ports[:3]:
                made.at(port).config_set("replica-priority", 100)
            stop_under_a_writer(made, ca)
            assert "most Sentinels do not name" in "".join(made.script("guard", "handover", port) for port in ports)
        finally:
            made.end()
