"""Today's code opens the records and marks that `marks.py` let the releases write, and acts on them."""

import hashlib
import json
from pathlib import Path

import pytest
from tests.kit.pods.helm import HELM, needs_helm
from tests.released.marks import GUARDED_PORTS, RESTORE, SOME_KEYS
from tests.released.project import KEYS, PLACE, objects, since, unpack
from tests.released.readers import api_with, disk_of, lacking, only, serving

from shardwright.app.backup_places import known_places
from shardwright.app.environment import read
from shardwright.app.reconcile.backups.backup_status import read_listing
from shardwright.app.reconcile.backups.chart_jobs import read_chart_jobs
from shardwright.backups.job_result import read_result
from shardwright.backups.restore_notes import newest_notes
from shardwright.backups.restore_record import newest_record
from shardwright.model.key_record import read_record
from shardwright.platforms.kubernetes.control.records.key_record import read_key_record
from shardwright.platforms.kubernetes.control.records.password_record import read_password_record
from shardwright.platforms.kubernetes.control.records.spread_record import displaced
from shardwright.platforms.kubernetes.control.storage.restores import claims_of_pods, read_records


@pytest.fixture(params=since("0.4.0"))
def project(request, tmp_path):
    return unpack(request.param, tmp_path)


@pytest.fixture
def api(project):
    with api_with(json.loads(text_of(project, "records/objects.json"))) as api:
        yield api


def text_of(project, pattern):
    return only(project, pattern).read_text()


def backup_name(project):
    return only(project, "sets/rebuilt/*/manifest.json").parent.name


def counts_of(record):
    return [(str(count.slots), count.keys, count.missed) for count in record.counts]


def test_the_record_of_keys_on_a_host(project):
    text = text_of(project, ".shardwright/rebuilt/config/*/key-counts.json")
    record = read_record(text)
    assert (record.written, counts_of(record)) == (json.loads(text)["written"], [("0-16383", len(KEYS), 0)])


def test_the_record_of_keys_on_kubernetes(api):
    record = read_record(read_key_record(api, "cache"))
    assert record.written == 1700000060
    assert counts_of(record) == [("0-8191", 70, 0), ("8192-16383", 30, 1700000000)]


def test_the_record_of_passwords(api):
    record = read_password_record(api, "cache")
    history = record.histories["default"]
    assert (record.keep, history.wanted.reveal(), history.used.reveal()) == (3600, "fourth", "third")
    assert [(old.password.reveal(), old.since) for old in history.old] == [("first", 1700000000), ("second", None)]


def test_the_record_of_a_rebuild_and_the_marks_of_a_claim(project, api):
    text = text_of(project, ".shardwright/rebuilt/data/*/*/.shardwright-restored")
    spec = read(project.directory / "inventories/pods/cluster.yml", passwords=False).spec
    for record in (newest_record([text]), newest_record(read_records(api, spec))):
        assert (record.backup, record.shards) == (backup_name(project), ("shard-1",))
        assert record.ended == json.loads(text)["ended"]
    assert displaced(claims_of_pods(api, spec)) == {"cache-shard-1-0": "node-2"}


def test_the_note_of_an_interrupted_restore(project):
    notes = newest_notes([only(project, "records/interrupted-restore.lua").read_bytes()])
    (note,) = notes.notes
    assert (notes.serial, note.deployment, note.backup, note.options) == (1, "cache", "a-backup", " --shard shard-1")
    assert (note.overwrites, note.ended, note.functions) == (True, "", ("a-hash",))
    counts = note.counts["a-process 0-16383"]
    assert (counts.commands, counts.writes, counts.removals, counts.lapses) == (40, 30, 2, 1)


@pytest.mark.engine
@pytest.mark.sampled(1)
def test_finished_restores_are_not_repeated(project):
    """Each of them would bring back the key that a client has deleted since."""
    with serving(project.other("rebuilt")) as rebuilt:
        rebuild = rebuilt.shardwright("deploy", "rebuilt", "--from-backup=sets/rebuilt")
        assert f"restored from {backup_name(project)}" in rebuild.stdout + rebuild.stderr
        restore = rebuilt.shardwright(*RESTORE, SOME_KEYS)
        assert "[not-restored]" in restore.stdout + restore.stderr
        assert rebuilt.keys("key:*") == {key: value for key, value in KEYS.items() if key != "key:1"}


def test_the_place_of_the_last_backup(project, monkeypatch):
    monkeypatch.chdir(project.directory)
    (project.directory / "engine.tar.gz").symlink_to("bundle.tar.gz")
    environment = read(project.other("rebuilt").spec, passwords=False)
    assert known_places(environment, Path("reports")) == (Path(PLACE, "sets/rebuilt"),)


def test_what_a_job_has_found_in_the_place_of_backups(project):
    text = text_of(project, "records/job-listed.json")
    fields = json.loads(text)["state"]
    listing = read_listing(text_of(project, "records/backup-listing.json"))
    assert (listing.place, listing.at) == ("a-place", 1700000000.5)
    for state in (read_result(text).state, listing.result.state):
        assert (state.cluster, state.backup, state.point) == ("rebuilt", backup_name(project), fields["point"])
        assert (state.drill.keys, state.drill.failure) == (len(KEYS), "")
        assert (state.drill.ended, state.drill.seconds) == (fields["drill"]["ended"], fields["drill"]["seconds"])


def test_the_refusal_of_a_job(project):
    result = read_result(text_of(project, "records/job-refused.json"))
    assert (result.refused, result.error.code, result.state) == (True, "consent-unknown", None)
    assert "'nonsense'" in result.error.message


def jobs_file(rendered):
    (text,) = (one["data"]["chart-jobs.json"] for one in rendered.values() if "chart-jobs.json" in one.get("data", ()))
    return text


def test_the_jobs_of_a_helm_release(project, tmp_path):
    rendered = objects(project.directory / "helm-backups/rendered")
    (tmp_path / "chart-jobs.json").write_text(jobs_file(rendered))
    jobs = read_chart_jobs(tmp_path / "cluster.yml")
    annotations = rendered["CronJob", "cache-backups"]["spec"]["jobTemplate"]["metadata"]["annotations"]
    assert (jobs.place, jobs.claim, jobs.restore_from) == (annotations["shardwright/place"], "cache-backup", "/backups")
    assert jobs.new_claim["resources"] == {"requests": {"storage": "50Gi"}}
    assert jobs.restore_pod == json.loads(jobs_file(rendered))["restore"]["pod"]


@needs_helm
def test_the_chart_keeps_the_schedules_and_the_place_of_backups(project):
    project.set_image("helm-backups")
    before = objects(project.directory / "helm-backups/rendered")
    today = project.render_chart(HELM, "today", "helm-backups/values.yaml")
    account = "spec.serviceAccountName: cache-reconciler"  # since 0.5.0, the jobs have their own
    assert {name for _, name in before.keys() - today.keys() if not name.startswith("cache-reconciler-")} == set()
    for name in ("cache-backups", "cache-drills"):
        changes = lacking(before["CronJob", name]["spec"], today["CronJob", name]["spec"])
        assert {*changes} <= {f".jobTemplate.spec.template.{account}"}
    old, new = json.loads(jobs_file(before)), json.loads(jobs_file(today))
    for field in ("place", "claim", "newClaim", "restore"):
        assert {*lacking(old[field], new[field])} <= {f".pod.{account}"}


def directory_with(project, mark):
    return only(project, f".shardwright/guarded/data/*/*/.shardwright-{mark}").parent


def test_a_crashed_replica_with_files_aside(project):
    directory = directory_with(project, "suspect")
    (aside,) = directory.glob("aside/*")
    (log,) = aside.glob("appendonlydir/*.incr.aof")
    disk = disk_of(directory)
    assert (disk.crashed, disk.replica, list(disk.aside)) == (True, True, [str(aside)])
    position = disk.aside[str(aside)]
    assert position.written == pytest.approx(log.stat().st_mtime, abs=1)
    assert position.tail == hashlib.sha256(log.read_bytes()[-4096:]).hexdigest()
    assert position.history in {mark.read_text().strip() for mark in directory.parent.glob("*/.shardwright-stopped")}


def test_the_empty_files_of_a_held_server_are_no_copy(project):
    directory = directory_with(project, "unsynced")
    assert disk_of(directory).position is None
    (directory / ".shardwright-unsynced").unlink()
    assert disk_of(directory).position.blank


def test_the_last_start_of_a_primary(project):
    mark = only(project, ".shardwright/guarded/data/*/7380/.shardwright-started")
    disk = disk_of(mark.parent)
    assert (disk.crashed, disk.replica, disk.start.position) == (False, False, None)
    assert disk.start.time == pytest.approx(mark.stat().st_mtime, abs=1)


@pytest.mark.engine
@pytest.mark.long
def test_a_cluster_with_all_marks_starts_with_its_keys_and_without_a_consent(project):
    with serving(project.other("guarded", GUARDED_PORTS)) as guarded:
        guarded.shardwright("deploy", "guarded")
        with guarded.client() as cluster:
            assert {key: cluster.get(key) for key in cluster.scan_iter("key:*")} == KEYS
            # CLUSTER SLOTS leaves out replicas whose offset is still 0, so the client may not know them.
            login = cluster.get_default_node().redis_connection.connection_pool
            keys = 0
            for port in GUARDED_PORTS:
                connection = login.connection_class(**login.connection_kwargs | {"port": port})
                connection.send_command("DBSIZE")
                keys += connection.read_response()
                connection.disconnect()
            assert keys == 2 * len(KEYS)
