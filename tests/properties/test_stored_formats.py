"""Whatever has happened to a stored file, its reader gives a value that works, or an error of our own.

The samples are what a release has written. `SHARDWRIGHT_SIM_SEED` draws other changes, and `--long` tries more.
"""

import base64
import gzip
import json
import re
import shutil
import subprocess
from contextlib import ExitStack, suppress
from random import Random
from types import SimpleNamespace

import pytest
import yaml
from click.testing import CliRunner
from tests.kit.monitoring.sidecar_login import password_in
from tests.kit.mutations import ODD_WORDS, changed_bytes, damaged_json, damaged_text
from tests.kit.sampling import SEED
from tests.released.project import PASSWORD, VERSIONS, unpack

from shardwright.app.backup.chosen_set import chosen_set
from shardwright.app.backup.freshness import observe
from shardwright.app.backup.last_with_data import last_with_data
from shardwright.app.backup.loaded_sets import note_loaded
from shardwright.app.backup.old_sets import OldSets
from shardwright.app.backup_places import known_places, was_deleted
from shardwright.app.deploy.plan_file import read_plan
from shardwright.app.options.parse_request import parse_request
from shardwright.app.reboot.resume import Task, earlier_turns
from shardwright.app.reconcile.backups.backup_status import read_listing
from shardwright.app.reconcile.backups.chart_jobs import read_chart_jobs
from shardwright.app.session import Session
from shardwright.backups import freshness
from shardwright.backups.control.backup_directory import read_set
from shardwright.backups.job_result import read_result
from shardwright.backups.manifest import from_json, note_from_json, note_to_json, to_json
from shardwright.backups.restore_notes import newest_notes
from shardwright.backups.restore_record import newest_record
from shardwright.backups.retention import keys_in
from shardwright.engines.snapshot_formats import readers_of
from shardwright.errors import ShardwrightError
from shardwright.frontends.cli import main
from shardwright.imports.control.rdb_files import RdbFile
from shardwright.imports.mark import LIBRARY, ImportMark, mark_in
from shardwright.model.key_record import collapses, read_record
from shardwright.model.progress import no_progress
from shardwright.model.run import Command
from shardwright.model.saved_plan import digest
from shardwright.model.script_output import Output
from shardwright.model.secret import Secret
from shardwright.model.slots import SlotSet
from shardwright.platforms.hosts.bundle.archive import read_manifest, verify_bundle
from shardwright.platforms.hosts.bundle.manifest import Manifest
from shardwright.platforms.hosts.control.rebooter import Rebooter
from shardwright.platforms.hosts.firewall.table import RECORD, recorded_rules
from shardwright.platforms.kubernetes.control.records.chart_defaults import read_chart_defaults
from shardwright.platforms.kubernetes.control.records.kept_images import IMAGES, _noted_images
from shardwright.platforms.kubernetes.control.records.password_record import read_password_record
from shardwright.platforms.kubernetes.control.records.reconciler_status import read_status
from shardwright.platforms.kubernetes.control.records.spread_record import SPREAD, read_spread
from shardwright.platforms.survey_script import DiskVerb, disk_command
from shardwright.report.ledger_chain import verify_ledger
from shardwright.server.disk_facts import parse_disk
from shardwright.server.sidecar_user import unsealed
from shardwright.spec.model.backup_schedule import BackupSchedule, Period

SCHEDULE = BackupSchedule("/backups", Period.DAILY, Period.WEEKLY, 0, 7)
NOW = 1_800_000_000
MOST = pytest.mark.parametrize("most", [120, pytest.param(3_000, marks=pytest.mark.long)])


@pytest.fixture(scope="module")
def stored(tmp_path_factory):
    return unpack(VERSIONS[-1], tmp_path_factory.mktemp("release")).directory


def file(pattern):
    return lambda stored: next(stored.glob(pattern)).read_bytes()


def comment_in(library):
    return re.search(rb"(?m)^-- (.*)$", library)[1]


def record_in(stored, name):
    return json.loads((stored / "records/objects.json").read_text())[name]


def restore_record(stored):
    claim = record_in(stored, "persistentvolumeclaims/data-cache-shard-1-0")
    return claim["metadata"]["annotations"]["shardwright/restored"].encode()


def chart_jobs(stored):
    text = (stored / "helm-backups/rendered/objects.yaml").read_text()
    config_map = next(document for document in text.split("\n---") if "chart-jobs.json: |" in document)
    fields = json.loads(yaml.safe_load(config_map)["data"]["chart-jobs.json"])
    fields["restore"]["pod"] = {"spec": {}}  # only Kubernetes reads it
    return json.dumps(fields).encode()


def text(content):
    return content.decode(errors="replace")


def written(path, content):
    path.write_bytes(content)
    return path


def use_manifest(content, _):
    try:
        backup = from_json(content)
    except ValueError:  # what its callers turn into their errors
        return None
    assert from_json(to_json(backup)).keys == backup.keys
    return str(backup), str(backup.owner), backup.slots_remark, keys_in(backup, SlotSet.of(0))


def use_shard_note(content, _):
    try:
        shard, basis = note_from_json(content)
    except ValueError:
        return None
    return note_to_json(shard, basis), shard.has_foreign_keys


def use_state(state):
    return freshness.findings(state, SCHEDULE, NOW), freshness.metrics(state, SCHEDULE)


def use_result(result):
    return result and (result.to_json(), result.state and use_state(result.state))


def use_listing(content, _):
    listing = read_listing(text(content))
    return listing and (listing.at < NOW, listing.to_json(), use_result(listing.result))


def use_key_record(content, _):
    record = read_record(text(content))
    return record and (record.text, record.stands_for(record), collapses(record.expected(NOW), record.counts))


def use_restore_record(content, _):
    record = newest_record([text(content), text(content)])
    return record and str(record)


def use_restore_notes(content, _):
    notes = newest_notes([b"-- " + content])
    return notes.notes and notes.with_note(notes.notes[0]).code


def use_import_mark(content, _):
    mark = mark_in([[b"library_name", LIBRARY.encode(), b"library_code", b"-- " + content]])
    return mark.source and (mark.finding("cache"), mark.code)


def use_places(content, directory):
    written(directory / ".three.backups.json", content)
    spec = SimpleNamespace(name="three", backup=None)
    environment = SimpleNamespace(spec=spec, place="inventories/three", unnamed_inventory="")
    was_deleted(environment, directory, "2026-01-01T00:00:00Z")
    return known_places(environment, directory)


def api_with(found):
    return SimpleNamespace(get=lambda *_: found, namespace="redis")


def use_passwords(content, _):
    data = {"record.json": base64.b64encode(content).decode()}
    secret = {"metadata": {"labels": {"shardwright/cluster": "cache"}}, "data": data}
    return read_password_record(api_with(secret), "cache")


def use_images(content, _):
    images = _noted_images(api_with({"metadata": {"annotations": {IMAGES: text(content)}}}), "cache")
    return [image.partition(":") for image in images.values()]


def use_chart_defaults(content, directory):
    defaults = read_chart_defaults(written(directory / "chart-defaults.json", content))
    return defaults.password.partition("/"), ", ".join(defaults.images)


def use_chart_jobs(content, directory):
    jobs = read_chart_jobs(written(directory / "chart-jobs.json", content))
    return jobs.place + jobs.claim + jobs.restore_from, jobs.new_claim | jobs.restore_pod


def use_plan(content, directory):
    """The checksum is made to fit, or it would hide each change from the rest of the reader."""
    with suppress(ValueError, RecursionError):
        if isinstance(document := json.loads(content), dict):
            document.pop("checksum", None)
            content = json.dumps(document | {"checksum": digest(document)}).encode()
    return read_plan(written(directory / "plan.json", content)).restarts, True


def manifest_with_mounts(stored):
    fields = json.loads(file("backups/*/manifest.json")(stored))
    return json.dumps(fields | {"data_mounts": {"a:6379": "/data"}}).encode()


def short_plan(stored):
    plan = json.loads((stored / "plan.json").read_text())
    return json.dumps(plan | {"basis": {}, "price": {}, "phases": [{"steps": [{"text": "restart h:1: now"}]}]}).encode()


RULES = {"client_ports": [6379], "metrics_ports": [], "bus_ports": [16379], "members": ["192.0.2.1"], "clients": []}
FORMATS = {
    "manifest": (file("backups/*/manifest.json"), use_manifest),
    "mounts-manifest": (manifest_with_mounts, use_manifest),
    "partial-manifest": (file("sets/partial/*/manifest.json"), use_manifest),
    "modules-manifest": (file("sets/modules/*/manifest.json"), use_manifest),
    "shard-note": (
        lambda stored: note_to_json(read_set(next(stored.glob("sets/shared/*/"))).shards[0], "basis").encode(),
        use_shard_note,
    ),
    "job-result": (file("records/job-listed.json"), lambda content, _: use_result(read_result(text(content)))),
    "job-refusal": (file("records/job-refused.json"), lambda content, _: use_result(read_result(text(content)))),
    "listing": (file("records/backup-listing.json"), use_listing),
    "key-record": (file(".shardwright/guarded/config/*/key-counts.json"), use_key_record),
    "restore-record": (restore_record, use_restore_record),
    "restore-notes": (lambda stored: comment_in(file("records/interrupted-restore.lua")(stored)), use_restore_notes),
    "import-mark": (lambda _: comment_in(ImportMark("old:6379", "old", "copying", {"a": "b"}).code), use_import_mark),
    "places": (file("reports/.three.backups.json"), use_places),
    "passwords": (
        lambda stored: base64.b64decode(record_in(stored, "secrets/cache.password-history")["data"]["record.json"]),
        use_passwords,
    ),
    "images": (lambda _: b'{"kubernetes.image": "valkey:9.1"}', use_images),
    "chart-defaults": (file("chart/chart-defaults.json"), use_chart_defaults),
    "chart-jobs": (chart_jobs, use_chart_jobs),
    "firewall": (
        lambda _: json.dumps(RULES | {"metrics": [], "learned": ["192.0.2.0/24"]}).encode(),
        lambda content, _: recorded_rules(RECORD + text(content)),
    ),
    "bundle-manifest": (
        lambda stored: read_manifest(stored / "bundle.tar.gz").to_json().encode(),
        lambda content, _: Manifest.from_json(content, source="bundle").directory,
    ),
    "plan": (short_plan, use_plan),
}


def assert_only_our_errors(use, whole, copies, directory):
    assert use(whole, directory), "the sample itself must open"
    refusals = []
    for content in copies:
        try:
            use(content, directory)
        except ShardwrightError as error:
            refusals.append(str(error))
        except Exception as error:
            error.add_note(f"the content was: {content[:3_000]!r}")
            raise
    assert [refusal for refusal in refusals if len(refusal) > 4_000] == []


@MOST
@pytest.mark.parametrize("name", FORMATS)
def test_a_damaged_record_raises_no_foreign_error(stored, tmp_path, name, most):
    sample, use = FORMATS[name]
    whole = sample(stored)
    assert_only_our_errors(use, whole, damaged_json(whole, Random(f"{SEED} {name}"), most), tmp_path)


@MOST
@pytest.mark.parametrize(("name", "read"), [("bundle.tar.gz", verify_bundle), ("reports/ledger.jsonl", verify_ledger)])
def test_a_damaged_archive_or_ledger_raises_no_foreign_error(stored, tmp_path, name, read, most):
    def use(content, directory):
        return read(written(directory / "file", content))

    whole = (stored / name).read_bytes()
    assert_only_our_errors(use, whole, changed_bytes(whole, Random(f"{SEED} {name}"), most // 2), tmp_path)


@MOST
@pytest.mark.parametrize("mark", ["suspect", "unsynced", "sealed"])
def test_damaged_marks_of_the_guard_raise_no_error(stored, mark, most):
    """Python gets the marks as lines of the survey, which copies their words unchecked."""
    data = min(stored.glob(f".shardwright/guarded/data/*/*/.shardwright-{mark}")).parent
    survey = disk_command(DiskVerb.LOOK, str(data), "valkey-server")
    whole = subprocess.run(survey, capture_output=True, timeout=120, check=True).stdout

    def use(content, _):
        return parse_disk(text(content).splitlines(), str(data), sent=NOW, received=NOW)

    assert_only_our_errors(use, whole, damaged_text(whole, Random(f"{SEED} {mark}"), most), None)


def look_at_reboot(note, exit_code):
    """With the output of `look` in reboot.sh for these two files."""
    lines = text(b"boot\tnow\n" + note + b"age\t5\nexit\t" + exit_code.rstrip(b"\n") + b"\nend\t\n").splitlines()
    shell = SimpleNamespace(read=lambda *_, **__: Output(True, tuple(lines), ()))
    rebooter = Rebooter(SimpleNamespace(name="trial"), None, shell, tuple, None, no_progress)
    state = rebooter.look()
    return state.note and earlier_turns({"h1": state}, Task(state.note.job, patches=True, if_needed=False))


@MOST
@pytest.mark.parametrize("name", ["progress", "exit"])
def test_a_damaged_note_of_a_reboot_raises_no_foreign_error(stored, name, most):
    files = {one: file(f"host/var/lib/*-reboot-*/{one}")(stored) for one in ("progress", "exit")}

    def use(content, _):
        return look_at_reboot(*(files | {name: content}).values())

    assert_only_our_errors(use, files[name], damaged_text(files[name], Random(f"{SEED} {name}"), most), None)


@pytest.mark.parametrize("phase", ["Blocked", "Paused", "Proved"])
def test_no_text_in_a_status_keeps_it_from_being_read(stored, phase):
    """The API server takes only texts there."""
    whole = json.loads((stored / f"reconciler/{phase}.json").read_text())
    for key in whole["data"]:
        others = {name: value for name, value in whole["data"].items() if name != key}
        for data in (others, *(others | {key: text(odd)} for odd in ODD_WORDS)):
            status = read_status(api_with(whole | {"data": data}), "cache")
            assert status.paused == (phase == "Paused"), key
            assert status.tokens_used >= 0, key


def test_a_damaged_record_of_the_spread_keeps_its_other_numbers():
    for odd in ODD_WORDS:
        metadata = {"labels": {"shardwright/key-counts-of": "cache"}, "annotations": {SPREAD: f"3 3 {text(odd)}"}}
        assert read_spread(api_with({"metadata": metadata}), "cache")[:2] == [3, 3], odd


@MOST
def test_a_damaged_seal_opens_to_no_other_password(stored, most):
    server, exporter = (path.read_text() for path in sorted(stored.glob(".shardwright/sealed/config/*/[0-9]*.conf")))
    whole = re.search(r"(?m)^user shardwright:member:sidecar .*", server)[0].encode()
    security = SimpleNamespace(logins=[SimpleNamespace(password=Secret(PASSWORD))])

    def opened(content):
        return {password.reveal() for password in unsealed(text(content).splitlines(), security)}

    assert opened(whole) == {password_in(exporter)}
    for content in damaged_text(whole, Random(f"{SEED} seal"), most):
        assert opened(content) <= {password_in(exporter)}, content


@MOST
@pytest.mark.parametrize("pack", [bytes, gzip.compress], ids=["plain", "gzip"])
def test_a_damaged_header_of_a_snapshot_raises_no_foreign_error(stored, tmp_path, pack, most):
    """Only the engine reads what follows the header."""

    def use(content, directory):
        with ExitStack() as held:
            return readers_of(RdbFile.of(written(directory / "dump.rdb", content), held).format)

    whole = pack((stored / "source.rdb").read_bytes()[:32])
    numbers = [pack(header) for header in (b"REDIS0000", b"REDIS0001", b"REDIS9999", b"VALKEY999")]
    copies = [*numbers, *changed_bytes(whole, Random(f"{SEED} header"), most // 2)]
    assert_only_our_errors(use, whole, copies, tmp_path)


def choice(place, owner):
    """The folder that a restore takes, or its refusal."""
    try:
        with chosen_set(place, owner, parse_request(Command.RESTORE, {"from_backup": place}), no_progress) as (
            source,
            _,
        ):
            return str(source.folder)
    except ShardwrightError as error:
        return error.message.replace(str(place), "PLACE")


def dated_copy(folder, place, year):
    name = f"rebuilt-{year}0101T000000Z-0000"
    manifest = shutil.copytree(folder, place / name) / "manifest.json"
    manifest.write_text(
        json.dumps(json.loads(manifest.read_text()) | {"name": name, "made": f"{year}-01-01T00:00:00Z"})
    )
    return place / name


@pytest.mark.parametrize("most", [12, pytest.param(160, marks=pytest.mark.long)])
@pytest.mark.parametrize("victim", ["older", "newer", "drill", "loaded", "drill-marker"])
def test_one_bad_file_hides_no_other_backup(stored, tmp_path, victim, most):
    shared = stored / "sets/shared"
    older, good, newer = (dated_copy(next(shared.glob("*/")), tmp_path, year) for year in (2021, 2022, 2023))
    backup = read_set(good)
    marker = json.dumps(json.loads((good / "manifest.json").read_text())["deployment"]).encode()
    path, whole = {
        "older": (older / "manifest.json", (older / "manifest.json").read_bytes()),
        "newer": (newer / "manifest.json", (newer / "manifest.json").read_bytes()),
        "drill": (tmp_path / "rebuilt.drill.json", (shared / "rebuilt.drill.json").read_bytes()),
        "loaded": (tmp_path / "rebuilt.loaded.json", (shared / "rebuilt.loaded.json").read_bytes()),
        "drill-marker": (tmp_path / ".rebuilt.drill-0000", marker),
    }[victim]

    for content in damaged_json(whole, Random(f"{SEED} {victim}"), most):
        path.write_bytes(content)

        listed = CliRunner().invoke(main, ["backup", "list", str(tmp_path)], catch_exceptions=False)
        assert f"{good}  2022-01-01T00:00:00Z  100 keys" in listed.stdout, content
        state = observe(backup.owner, tmp_path)
        assert state.backup, content
        assert use_state(state), content
        assert last_with_data(tmp_path, backup.owner) is not None, content
        OldSets(Session(None, None, None, warn=print), tmp_path, backup, 3).delete()
        assert len([*tmp_path.glob("*/")]) == 3, content
        assert note_loaded(good, backup) == "", content
        chosen = choice(tmp_path, backup.owner)
        # The newest one may still open, and then be refused by its name.
        assert chosen == str(newer) or (victim == "newer" and (chosen == str(good) or newer.name in chosen)), content
