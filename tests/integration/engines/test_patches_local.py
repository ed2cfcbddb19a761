"""A newer bundled engine reaches running servers only in a deploy that has nothing else to do."""

from __future__ import annotations

import re
import shutil
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import pytest
import redis
from tests.kit.ports import block
from tests.kit.processes import kill_working_in
from tests.kit.projects.ci_jobs import LOCAL_INVENTORY, LOCAL_SPEC, GitHub, GitLab, Repository
from tests.kit.projects.environments import CANARY, NEXT, Result, client
from tests.kit.projects.local_cluster import STANDALONE, Local, claimed, read_until

from shardwright.platforms.hosts.bundle.archive import describe, read_bundle, read_manifest, write_bundle
from shardwright.platforms.hosts.bundle.lookup import default_bundle

pytestmark = [pytest.mark.engine, pytest.mark.timeout(900)]
OLD = "9.1.0"


@pytest.fixture(scope="module")
def earlier_bundle(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Our bundle as an earlier release had it: its server reports an older patch."""
    manifest, contents = read_bundle(default_bundle())
    server = contents[manifest.server].replace(f"{manifest.version}\0".encode(), f"{OLD}\0".encode())
    contents[manifest.server] = server
    files = tuple(describe(file.path, contents[file.path], int(file.mode, 8)) for file in manifest.files)
    path = tmp_path_factory.mktemp("bundle") / "earlier.tar.gz"
    write_bundle(replace(manifest, version=OLD, files=files), contents, path)
    return path


def deploy_earlier(local: Local, spec: str, bundle: Path) -> None:
    (local.directory / "inventory.py").unlink()  # without pyinfra, the deploys are faster
    local.write(spec.replace("engine: bundled", f"engine: {{product: bundled, bundle: {bundle}}}"))
    result = local.shardwright("deploy", ".")
    assert result.code == 0, result
    local.write(spec)


def running(ports: list[int], field: str) -> list[str]:
    values = []
    for port in ports:
        with closing(client("127.0.0.1", port)) as server:
            values.append(str(server.info()[field]))
    return values


def installed(local: Local) -> str:
    return (local.base / f"prefix/{local.name}/current").resolve().name.split("-")[1]


def text_of(result: Result) -> str:
    return " ".join(f"{result.out} {result.err}".split())


@pytest.mark.long
def test_a_cluster_gets_the_patch_from_the_first_deploy_without_other_changes(tmp_path, earlier_bundle):
    new = read_manifest(default_bundle()).version
    with claimed(tmp_path / "cache") as local:
        deploy_earlier(local, local.spec(), earlier_bundle)
        with redis.RedisCluster("127.0.0.1", local.ports[0], password=CANARY) as keys:
            keys.mset_nonatomic({f"key-{number}": number for number in range(100)})
        pids = local.pids()

        local.write(local.spec("settings: {maxmemory-samples: 7}"))
        edit = local.shardwright("deploy", ".")
        assert edit.proved, edit
        assert "is put off: this run has other changes" in text_of(edit)
        assert (local.pids(), installed(local)) == (pids, OLD)

        plan = local.shardwright("plan", ".", "--full")
        assert plan.code == 0, plan
        assert f"it gets the new build of the bundled Valkey {new}" in text_of(plan)
        assert installed(local) == OLD

        roll = local.shardwright("deploy", ".")
        assert roll.proved, roll
        assert "roll-put-off" not in text_of(roll)
        assert running(local.ports, "valkey_version") == [new] * 6
        with redis.RedisCluster("127.0.0.1", local.ports[0], password=CANARY) as keys:
            assert keys.mget_nonatomic([f"key-{number}" for number in range(100)]) == [b"%d" % n for n in range(100)]
        assert local.shardwright("deploy", ".").changed_nothing


@pytest.mark.long
def test_the_patch_waits_until_the_lines_of_its_warning_declare_what_was_made_by_hand(
    tmp_path, monkeypatch, earlier_bundle
):
    with claimed(tmp_path / "cache") as local:
        deploy_earlier(local, local.spec(), earlier_bundle)
        for port in local.ports:
            with closing(client("127.0.0.1", port)) as server:
                server.config_set("notify-keyspace-events", "Ex")
                for user in ("reports", "unused"):
                    server.execute_command("ACL", "SETUSER", user, "on", f">{NEXT}", "~*", "+@read", "+info")
        pids = local.pids()
        with closing(redis.Redis("127.0.0.1", local.ports[0], username="reports", password=NEXT)) as monitor:
            monitor.info()
            for verb in ("plan", "deploy"):
                waiting = local.shardwright(verb, ".")
                assert waiting.code == 0, waiting
                assert "by hand: the setting notify-keyspace-events, the user reports " in text_of(waiting)
                assert NEXT not in text_of(waiting)
                assert local.pids() == pids
                assert installed(local) == OLD

            lines = {part: line for line, part in re.findall(r"keep it, write (.*?) under (\w+)", text_of(waiting))}
            variables = local.environ() | {"REPORTS_PASSWORD": NEXT}
            monkeypatch.setattr(local, "environ", variables.copy)
            local.write(local.spec(f"settings:\n  {lines['settings']}\nusers:\n  {lines['users']}"))
            for _ in range(2):
                roll = local.shardwright("deploy", ".")
                assert roll.proved, roll
        assert OLD not in running(local.ports, "valkey_version")
        assert "the user unused was made on" in text_of(roll)
        for port in local.ports:
            with closing(client("127.0.0.1", port)) as server:
                assert server.config_get("notify-keyspace-events") == {"notify-keyspace-events": "xE"}
            with closing(redis.Redis("127.0.0.1", port, username="reports", password=NEXT)) as monitor:
                assert monitor.dbsize() == 0


@pytest.mark.long
@pytest.mark.parametrize("system", [GitHub, GitLab])
def test_a_merge_that_edits_staging_patches_it_before_the_job_ends(system, tmp_path, earlier_bundle):
    repository = Repository(tmp_path / "repository")
    secrets = {"CACHE_PASSWORD": CANARY, "SSH_KEY": "no host needs it", "KNOWN_HOSTS": "no host has one"}
    runner = system(repository, tmp_path / "runner", {"staging": secrets}, only="staging")
    with block(20) as reserved:
        ports = [*reserved[:6]]
        spec = LOCAL_SPEC.format(ports=ports, root=tmp_path)
        try:
            earlier = spec.replace("engine: bundled", f"engine: {{product: bundled, bundle: {earlier_bundle}}}")
            repository.add_project("staging", LOCAL_INVENTORY, earlier)
            assert runner.by_hand(environment="staging")["by-hand"].proved
            assert running(ports, "valkey_version") == [OLD] * 6

            repository.add_project("staging", LOCAL_INVENTORY, spec + "settings: {maxmemory-samples: 7}\n")
            job = runner.merge()["staging"]
            assert job.proved
            assert "is put off: this run has other changes" in text_of(job)
            assert running(ports, "valkey_version") == [read_manifest(default_bundle()).version] * 6
        finally:
            kill_working_in(tmp_path)


@pytest.mark.long
def test_other_runs_leave_the_patch_out_and_a_killed_roll_is_continued(tmp_path, earlier_bundle):
    with claimed(tmp_path / "cache") as local:
        deploy_earlier(local, local.spec(), earlier_bundle)
        pids = local.pids()
        for words, why in (
            (("plan", ".", "--out", "saved.json"), "a saved plan"),
            (("deploy", ".", "--plan", "saved.json"), "a saved plan"),
            (("deploy", ".", "--data", "restart=no"), "may not restart"),
            (("drift", ".", "--hosts"), ""),
            (("apply", "."), ""),
        ):
            result = local.shardwright(*words)
            assert result.code == 0, result
            assert why in text_of(result)
            assert (local.pids(), installed(local)) == (pids, OLD)

        with closing(client("127.0.0.1", local.ports[-1])) as server:
            server.shutdown()
        repair = local.shardwright("deploy", ".")
        assert repair.proved, repair
        assert "is put off: this run has other changes" in text_of(repair)
        assert running(local.ports, "valkey_version") == [OLD] * 6

        killed = local.start_shardwright("deploy", ".")
        read_until(killed, "in sync after")
        killed.kill()
        killed.wait()
        before = dict(zip(local.pids(), running(local.ports, "valkey_version"), strict=True))
        assert len(set(before.values())) == 2
        again = local.shardwright("deploy", ".")
        assert again.proved, again
        assert OLD not in running(local.ports, "valkey_version")
        assert {pid for pid, version in before.items() if version != OLD} <= set(local.pids())


@pytest.mark.long
def test_a_standing_consent_does_not_restart_a_single_server_but_the_hint_does(tmp_path, earlier_bundle):
    consent = ("--allow", "restarts-without-replica")
    with claimed(tmp_path / "cache") as local:
        ports = local.ports[:1]
        spec = STANDALONE.format(name=local.name, port=ports[0])
        deploy_earlier(local, spec, earlier_bundle)
        process = running(ports, "run_id")
        for words in (("plan", "."), ("deploy", "."), ("deploy", ".", *consent)):
            result = local.shardwright(*words)
            assert result.code == 0, result
            assert "[restarts-without-replica]" in text_of(result)
            assert (running(ports, "run_id"), installed(local)) == (process, OLD)

        (line,) = set(re.findall(r'write (version: "\S+") under engine', text_of(result)))
        local.write(spec.replace("engine: bundled", f"engine: {{product: bundled, {line}}}"))
        preview = local.shardwright("plan", ".", "--no-restart", "--full")
        assert "on the old program" in text_of(preview)
        assert "with the new program" not in text_of(preview)
        assert local.shardwright("deploy", ".", *consent).code == 0
        assert running(ports, "valkey_version") == [read_manifest(default_bundle()).version]


@pytest.mark.long
def test_a_restore_leaves_the_patch_out(tmp_path, earlier_bundle):
    with claimed(tmp_path / "cache") as local:
        deploy_earlier(local, local.spec(), earlier_bundle)
        with redis.RedisCluster("127.0.0.1", local.ports[0], password=CANARY) as keys:
            keys.set("kept", "yes")
        for words in (("backup", ".", "--to", "backups"), ("stop", ".", "--allow", "stops-servers")):
            result = local.shardwright(*words)
            assert result.code == 0, result
        shutil.rmtree(local.base / "data")

        restore = local.shardwright("deploy", ".", "--from-backup", "backups", "--allow", "starts-empty")
        assert restore.proved, restore
        assert "is put off: this run is a restore" in text_of(restore)
        assert running(local.ports, "valkey_version") == [OLD] * 6
        with redis.RedisCluster("127.0.0.1", local.ports[0], password=CANARY) as keys:
            assert keys.get("kept") == b"yes"
