"""The record of keys in a namespace, and the warnings of runs that read it."""

from __future__ import annotations

import json
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest
from tests.kit.backups.written_sets import THIRDS, write_set
from tests.kit.fake_cluster.clock import VirtualClock
from tests.kit.kubernetes.api_server import ApiServer, api_server
from tests.kit.simulation.observed_copies import primary
from tests.unit.kubernetes.deployments import environment, writes

from shardwright.app import run_record
from shardwright.app.backup_places import known_places, note_place
from shardwright.app.data_safety.missing_keys import with_missing_keys
from shardwright.app.data_safety.restore_hints import hints_of
from shardwright.app.kubernetes.removal import PodRemoval
from shardwright.app.request import Request
from shardwright.app.session import Session
from shardwright.model.backup_owner import Owner
from shardwright.model.backup_place import Remote
from shardwright.model.consent import missing_consent
from shardwright.model.option_words import for_reconciler
from shardwright.model.plan import Hazard, Phase
from shardwright.model.progress import PhaseProgress, no_progress
from shardwright.model.report import Finding, MemberRow, Report, ShardRow
from shardwright.model.run import Command
from shardwright.platforms.kubernetes.control.client.api import Api
from shardwright.platforms.kubernetes.control.platform import KubernetesPlatform

RECORD = "/api/v1/namespaces/pods/configmaps/cache.key-counts"


@pytest.fixture
def there() -> Iterator[ApiServer]:
    with api_server() as server:
        answer = server.answer

        def with_labels(method: str, path: str, body: dict) -> tuple[int, dict]:
            """The fake ignores selectors. Each list that shardwright asks for has one of these labels."""
            code, found = answer(method, path, body)
            labels = {"shardwright/cluster", "app.kubernetes.io/managed-by"}
            if "items" in found:
                found = {"items": [one for one in found["items"] if labels & {*one["metadata"].get("labels", ())}]}
            return code, found

        server.answer = with_labels
        yield server


def session_of(there: ApiServer, command: Command, reports: Path) -> Session:
    clock, known = VirtualClock(), environment()
    platform = KubernetesPlatform(known.spec, Api(there.login, "", clock), clock, ())
    return Session(known, platform, Request(command, reports=reports))


def findings(there: ApiServer, command: Command, keys: tuple[int, ...], reports: Path) -> tuple[Finding, ...]:
    """Of a run that ends with so many keys in each shard."""
    session = session_of(there, command, reports)
    shards = [*zip(("shard-1", "shard-2", "shard-3"), THIRDS, keys, strict=True)]
    session.keys.see(primary(name, name, count, slots=slots) for name, slots, count in shards)
    rows = (
        ShardRow(name, slots, MemberRow(name, "", "", "", "", "primary", "", True, 0, count), ())
        for name, slots, count in shards
    )
    report = with_missing_keys(session, Report("cache", "valkey", (), tuple(rows)))
    assert [*session.platform.changes()] == []
    return report.findings


def test_only_a_deploy_writes_and_only_what_differs(there: ApiServer, tmp_path: Path) -> None:
    assert findings(there, Command.VERIFY, (100, 200, 300), tmp_path) == ()
    for keys in ((100, 200, 300), (105, 200, 300), (200, 200, 300)):
        assert findings(there, Command.DEPLOY, keys, tmp_path) == ()
    assert [asked.split()[0] for asked in writes(there)] == ["POST", "PATCH"]
    shards = json.loads(there.objects[RECORD]["data"]["record.json"])["shards"]
    assert [shard["keys"] for shard in shards] == [200, 200, 300]


def test_each_run_warns_of_a_collapse_and_names_the_backup_before_it(there: ApiServer, tmp_path: Path) -> None:
    full = write_set(tmp_path / "sets", 1, (100, 200, 300))
    write_set(tmp_path / "sets", 2, (100, 3, 300))
    note_place(environment(), tmp_path, tmp_path / "sets")
    findings(there, Command.DEPLOY, (100, 200, 300), tmp_path)
    for command in (Command.STATUS, Command.VERIFY, Command.DEPLOY, Command.DEPLOY):
        (finding,) = findings(there, command, (100, 3, 300), tmp_path)
        assert (finding.code, finding.severity, finding.subject) == ("keys-missing", "warning", "shard-2")
        assert finding.hint.endswith(f"--from {full} --shard shard-2")
    assert len(writes(there)) == 2  # else the reconciler would write in each of its runs


def test_the_backup_of_another_namespace_or_kubernetes_is_not_named(there: ApiServer, tmp_path: Path) -> None:
    root_ca = {"metadata": {"name": "kube-root-ca.crt"}, "data": {"ca.crt": "abc\n"}}
    there.objects["/api/v1/namespaces/pods/configmaps/kube-root-ca.crt"] = root_ca
    digest, folders = "ba7816bf8f01", []
    for day, (namespace, kubernetes) in enumerate((("pods", digest), ("staging", digest), ("pods", "other")), start=1):
        owner = Owner("cache", namespace=namespace, kubernetes=kubernetes)
        folders.append(write_set(tmp_path / "sets", day, (100, 200, 300), owner=owner))
    note_place(environment(), tmp_path, tmp_path / "sets")
    findings(there, Command.DEPLOY, (100, 200, 300), tmp_path)
    (finding,) = findings(there, Command.STATUS, (100, 3, 300), tmp_path)
    assert f"--from {folders[0]} " in finding.hint


def remove(there, reports, *, with_data):
    session = session_of(there, Command.REMOVE, reports)
    session.request = replace(session.request, delete_data="cache" if with_data else None)
    PodRemoval(session, session.platform).carry_out(Phase("delete objects", ()), PhaseProgress(no_progress, "remove"))


def test_only_a_removal_with_the_data_deletes_it(there: ApiServer, tmp_path: Path) -> None:
    findings(there, Command.DEPLOY, (1, 2, 3), tmp_path)
    remove(there, tmp_path, with_data=False)
    assert RECORD in there.objects
    remove(there, tmp_path, with_data=True)
    assert RECORD not in there.objects


def test_the_config_map_of_another_is_left_alone(there: ApiServer, tmp_path: Path) -> None:
    theirs = there.put(RECORD, {"data": {"record.json": "theirs"}})
    (finding,) = findings(there, Command.DEPLOY, (1, 2, 3), tmp_path)
    remove(there, tmp_path, with_data=True)
    assert (finding.code, finding.severity, there.objects[RECORD]) == ("keys-not-recorded", "warning", theirs)


def test_the_reconciler_leaves_the_restore_of_a_lost_shard_as_it_is(there: ApiServer, tmp_path: Path) -> None:
    error = missing_consent([Hazard("loses-shard", "a", "it is gone", THIRDS[1])], (), "the plan")
    session = session_of(there, Command.DEPLOY, tmp_path)
    for _ in range(2):  # as a preview and its run do
        error = hints_of(session).with_restore(error)
        run_record.complete(session, error)
    _, restore, consent = for_reconciler("abc")(error.hint).splitlines()
    assert restore.endswith("--from DIRECTORY --into lost-shards --allow=loses-shard")
    assert "add loses-shard@abc to allow" in consent


def test_format_1_of_the_note_about_backups(tmp_path: Path) -> None:
    note, known = tmp_path / ".cache.backups.json", environment()
    text = f'{{"format": 1, "places": {{"staging": "/other", "{known.place}": "restic:/srv/backups"}}}}\n'
    note.write_text('{"format": 1, "places": {"staging": "/other"}}')
    assert known_places(known, tmp_path) == ()
    note_place(known, tmp_path, Remote("restic", "/srv/backups"))
    note_place(known, tmp_path, Remote("restic", "rest:https://user:secret@backups.invalid/"))
    assert note.read_text() == text
    assert known_places(known, tmp_path) == (Remote("restic", "/srv/backups"),)
    note.write_text(text[:30])
    assert known_places(known, tmp_path) == ()
