"""What the reconciler makes of the chart's jobs: the status of backups, and when it restores."""

from __future__ import annotations

import json
import os
import subprocess
from base64 import b64encode
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

import pytest
from tests.kit.backups.written_sets import write_set
from tests.kit.fake_cluster.clock import VirtualClock
from tests.kit.kubernetes.api_server import api_server
from tests.kit.projects.environments import SHARDWRIGHT
from tests.unit.kubernetes.deployments import RELEASED

from shardwright.app.environment import read
from shardwright.app.reconcile.backups.backup_status import BackupStatus, Listing, newest_listing, read_listing
from shardwright.app.reconcile.backups.chart_jobs import ChartJobs, read_chart_jobs
from shardwright.app.reconcile.backups.claim import claim_findings
from shardwright.app.reconcile.backups.first_restore import FirstRestore
from shardwright.app.reconcile.backups.unused_values import unused_values
from shardwright.backups.freshness import DrillRecord, Freshness
from shardwright.backups.job_result import JobResult, read_result
from shardwright.backups.restore_record import RestoreRecord
from shardwright.errors import ApplyError, PlanError
from shardwright.model.progress import no_progress
from shardwright.model.report import Finding, Severity
from shardwright.platforms.kubernetes.control.client.api import Api
from shardwright.platforms.kubernetes.jobs import job_state
from shardwright.spec.model.backup_schedule import BackupSchedule, Period

SPEC = {
    "name": "cache",
    "platform": "kubernetes",
    "engine": "valkey",
    "kubernetes": {"image": "valkey:9", "namespace": "pods"},
    "security": {"open": True},
}
NOW, HOUR = 1_800_000_000, 3_600
SET = "cache-20270115T070000Z-432d"
STATE = Freshness("cache", SET, NOW - HOUR, DrillRecord(NOW - 2 * HOUR, 2.5, 300))
STORED = (
    '{"format": 1, "findings": [], "refused": false, "state": {"cluster": "cache", "backup": '
    '"cache-20270115T070000Z-432d", "point": 1799996400, "drill": {"ended": 1799992800, "seconds": 2.5, "keys": 300, '
    '"failure": ""}}}'
)


def error(code, *, refused=False):
    return JobResult((Finding(code, Severity.ERROR, "", "its words", "its hint"),), refused).to_json()


def stamp(seconds):
    return datetime.fromtimestamp(seconds, UTC).isoformat()


def ended(name, status, message="", reason="", at=NOW - 60):
    state = {"exitCode": status, "message": message, "reason": reason, "finishedAt": stamp(at)}
    return {"name": name, "state": {"terminated": state}}


def pod(*containers, **status):
    metadata = {"uid": "pod", "ownerReferences": [{"uid": "job"}]}
    return {"metadata": metadata, "status": {"containerStatuses": list(containers), **status}}


def job(kind, condition, *pods, age=600, warnings=None):
    metadata = {"name": f"{kind}-1", "uid": "job", "labels": {"shardwright/job": kind}}
    metadata |= {"creationTimestamp": stamp(NOW - age), "annotations": {"shardwright/place": "here"}}
    conditions = [{"type": condition, "status": "True", "reason": "DeadlineExceeded", "message": "too long"}]
    return job_state({"metadata": metadata, "status": {"conditions": conditions}}, pods, warnings or {})


def status_with(*jobs, state=STATE):
    schedule = BackupSchedule("/backups", Period.DAILY, Period.WEEKLY, 180, 7)
    return BackupStatus("cache", "pods", schedule, Listing("here", NOW, JobResult(state=state)), jobs, NOW)


def environment_in(directory: Path, **fields):
    (directory / "cluster.yml").write_text(json.dumps(SPEC | fields))
    return read(directory / "cluster.yml")


def test_format_1_keeps_its_bytes_and_any_result_fits_into_a_termination_message():
    assert (JobResult(state=STATE).to_json(), read_result(STORED)) == (STORED, JobResult(state=STATE))
    long = JobResult((Finding("some-code", Severity.ERROR, "", "ü" * 9_000, "h" * 9_000),) * 9)
    assert len(long.to_json().encode()) <= 4_096
    assert read_result(long.to_json()).error.message.startswith("üüü")
    assert [read_result(text) for text in ("", "[]", "Traceback", STORED[:-5], STORED.replace("1", "2", 1))] == [
        None
    ] * 5


def test_commands_leave_what_they_found_or_their_error(tmp_path):
    environment_in(tmp_path, backup={"to": "sets"})

    def result():
        variables = os.environ | {"SHARDWRIGHT_JOB_RESULT": str(tmp_path / "result"), "SHARDWRIGHT_KUBERNETES_CA": "CA"}
        subprocess.run([SHARDWRIGHT, "backup", "metrics", tmp_path], env=variables, capture_output=True, timeout=120)
        return read_result((tmp_path / "result").read_text())

    assert result().error.code == "backups-unreadable"
    (tmp_path / "sets").mkdir()
    folder = write_set(tmp_path / "sets", 1, (1, 1, 1))
    assert result().state.backup == folder.name


def test_format_1_of_a_listing_and_of_the_charts_file_is_read(tmp_path):
    listing = json.dumps({"format": 1, "place": "here", "at": 1_799_996_400, "result": STORED, "later": 1})
    assert read_listing(listing) == Listing("here", NOW - HOUR, JobResult(state=STATE))
    (tmp_path / "chart-jobs.json").write_text(
        '{"format": 1, "place": "here", "claim": "cache-backup", "newClaim": {"accessModes": ["ReadWriteOnce"]}, '
        '"restore": {"from": "/backups", "pod": {"spec": {}}}, "later": 1}'
    )
    jobs = ChartJobs("here", "cache-backup", {"accessModes": ["ReadWriteOnce"]}, "/backups", {"spec": {}})
    assert read_chart_jobs(tmp_path / "cluster.yml") == jobs


def test_only_the_newest_look_at_the_same_place_and_claim_counts():
    stored = read_listing(Listing("here", NOW - HOUR, JobResult(state=STATE)).to_json())
    empty = JobResult(state=replace(STATE, backup="", point=0))
    looked = job("backup", "Complete", pod(ended("backup", 0), ended("list", 0, empty.to_json())))
    assert newest_listing([], stored, "here", 0).result.state == STATE
    assert newest_listing([looked], stored, "here", 0).result == empty
    assert newest_listing([looked], stored, "there", 0) is None
    assert newest_listing([looked], stored, "here", NOW) is None


def test_the_status_has_the_ages_and_warns_when_they_are_too_high():
    status = status_with()
    assert (list(status.warnings()), status.lines()["backup"].endswith("(1 h 0 min)")) == ([], True)
    assert status.lines()["drill"].endswith("restored 300 keys in 2.5 s (2 h 0 min ago)")
    later = replace(status, now=NOW + 11 * 24 * HOUR)
    assert [one.code for one in later.warnings()] == ["backup-too-old", "backup-drill-too-old"]


UNSCHEDULABLE = [{"reason": "Unschedulable", "message": "no such claim"}]
RUNS = {"name": "backup", "state": {"running": {}}}


@pytest.mark.parametrize(
    ("jobs", "words"),
    [
        ([job("backup", "Failed", pod(ended("backup", 4, error("slots-unsettled"))))], "its words"),
        ([job("backup", "", pod(ended("backup", 4, error("locked"))), pod(RUNS))], "its words"),
        ([job("backup", "", pod(RUNS)), job("backup", "Failed")], "DeadlineExceeded"),
        ([job("backup", "FailureTarget", pod(RUNS))], "DeadlineExceeded"),
        ([job("backup", "Failed", pod(ended("backup", 2, "Error: No such option")))], "No such option"),
        ([job("backup", "", pod(conditions=UNSCHEDULABLE))], "no such claim"),
        ([job("backup", "", warnings={"job": ("FailedCreate", "exceeded quota")})], "exceeded quota"),
        ([job("drill", "Failed", pod(ended("drill", 137, reason="OOMKilled")))], "more memory than its limit"),
        ([job("backup", "", pod(conditions=UNSCHEDULABLE), age=10)], None),
        ([job("backup", "Complete"), job("backup", "Failed")], None),
        ([job("drill", "Failed", pod(ended("drill", 5, error("restore-failed"), at=NOW - 3 * HOUR)))], None),
    ],
)
def test_the_status_says_why_the_latest_job_failed(jobs, words):
    status = status_with(*jobs)
    assert [words in one.message for one in status.warnings()] == ([] if words is None else [True])
    assert bool(status.state.drill.failure) is (words is not None and jobs[0].kind == "drill")


def test_a_claim_that_is_missing_or_does_not_follow_the_values_is_named():
    def spec(size, name):
        return {"resources": {"requests": {"storage": size}}, "storageClassName": name}

    def codes(claim):
        return [one.code for one in claim_findings(ChartJobs(claim="c", new_claim=spec("2Gi", "a")), claim)]

    assert codes({"metadata": {}, "spec": spec("3Gi", "a")}) == []
    assert codes({"metadata": {}, "spec": spec("1Gi", "b")}) == ["no-effect"] * 2
    assert codes(None) == codes({"metadata": {"deletionTimestamp": "now"}}) == ["backups-unreadable"]


def test_fields_without_effect_are_named(tmp_path):
    def subjects(jobs, **fields):
        found = [one.subject for one in unused_values(environment_in(tmp_path, **fields), jobs)]
        found.remove("security.open")
        return found

    nfs = {"server": "nfs.example.com", "path": "/export", "directory": "/srv"}
    pods = SPEC["kubernetes"] | {"ssh": {"user": "me"}, "storage": {"nfs": nfs}}
    assert subjects(None, kubernetes=pods) == ["kubernetes.ssh", "kubernetes.storage.nfs.directory"]
    bundled = {"namespace": "redis", "nodes": [{"name": "n1"}], "imagePullPolicy": "Always"}
    assert subjects(None, engine="bundled", kubernetes=bundled) == ["kubernetes.imagePullPolicy"]
    assert subjects(ChartJobs(), backup={"to": "/backups"}) == ["backup"]
    assert subjects(ChartJobs(place="here"), backup={"to": "/backups"}) == []
    assert subjects(None, backup={"to": "/backups"}) == []  # without Helm, timers may make them


def test_a_file_of_a_newer_chart_is_not_passed_over(tmp_path):
    assert read_chart_jobs(tmp_path / "cluster.yml") is None
    (tmp_path / "chart-jobs.json").write_text('{"format": 2}')
    with pytest.raises(PlanError) as refused:
        read_chart_jobs(tmp_path / "cluster.yml")
    assert refused.value.code == "chart-unlike"


class Namespace:
    """An API server in which each Job ends at once, with the next of `endings`: its exit code and its message."""

    def __init__(self, there, directory):
        self.there, self.directory, self.clock = there, directory, VirtualClock()
        self.api = Api(there.login, "", self.clock)
        self.endings, self.commands, self.status = [], [], {"volumes": "old"}
        self.variables = []
        self._answer, there.answer = there.answer, self.answer

    def answer(self, method, path, body):
        if path.endswith("/cache-status"):
            self.status |= body.get("data", {})
            return 200, {"data": self.status}
        if method == "POST" and path.endswith("/jobs"):
            container = body["spec"]["template"]["spec"]["containers"][0]
            self.commands.append(container["command"])
            self.variables.append([variable["name"] for variable in container.get("env", ())])
            code, message = self.endings.pop(0)
            body["metadata"]["uid"] = "job"
            body["status"] = {"conditions": [{"type": "Failed" if code else "Complete", "status": "True"}]}
            self.there.put(self.api.path("Pod", "restore-pod"), pod(ended("restore", code, message)))
        return self._answer(method, path, body)

    def add_claim(self, **metadata):
        path = self.api.path("PersistentVolumeClaim", "data-cache-shard-1-0")
        self.there.put(path, {"metadata": metadata, "spec": {}})
        return path

    def close(self):
        text = b64encode(f"requirepass restoring-{'0' * 64}\n".encode()).decode()
        self.there.put(self.api.path("Secret", "cache"), {"data": {"server.conf": text}})

    def restore(self, *allowed, place="/backups", **fields):
        template = {"metadata": {"labels": {"shardwright/job": "restore"}}, "spec": {"containers": [{"command": []}]}}
        jobs = ChartJobs(restore_from=place, restore_pod=template)
        environment = environment_in(self.directory, **fields)
        return FirstRestore(self.api, self.clock, environment, jobs, allowed, no_progress).run()


@pytest.fixture
def space(tmp_path):
    with api_server() as there:
        yield Namespace(there, tmp_path)


def test_nothing_is_restored_where_there_may_be_data_or_with_the_consent(space):
    assert not space.restore("starts-empty")
    assert not space.restore(kubernetes=SPEC["kubernetes"] | {"adopt": {"app": "redis"}})
    claim = space.add_claim()
    assert not space.restore()
    del space.there.objects[claim]
    space.there.put(space.api.path("StatefulSet", "cache-shard-1"), {})  # it is about to get new claims
    assert not space.restore()
    assert (space.commands, space.status) == ([], {"volumes": "old"})


def test_a_restore_is_repeated_until_a_job_has_succeeded(space):
    space.endings = [(4, error("backup-incomplete", refused=True)), (137, ""), (137, ""), (0, "")]
    with pytest.raises(PlanError) as refused:
        space.restore("deletes-volumes")
    assert (refused.value.code, space.status["restore"], space.status["volumes"]) == ("backup-incomplete", "", "old")
    assert space.commands == [["--from=/backups", "--allow=deletes-volumes"]]

    space.add_claim()
    space.close()
    with pytest.raises(ApplyError):
        space.restore()
    del space.there.objects[space.api.path("Secret", "cache")]  # killed while it let clients in
    with pytest.raises(ApplyError):
        space.restore()
    assert (space.restore(), space.restore(), space.endings, space.status["volumes"]) == (True, False, [], "")


def test_a_restore_goes_on_with_its_own_backup_if_there_is_a_newer_one(space):
    space.add_claim(annotations={"shardwright/restored": RestoreRecord(SET, (), "2027-01-15T08:00:00Z").to_json()})
    space.close()
    space.endings = [(4, error("restore-unfinished", refused=True)), (0, "")]
    assert space.restore()
    assert space.commands == [["--from=/backups"], [f"--from=/backups/{SET}"]]


def test_a_restore_goes_on_with_its_own_backup_in_the_place_of_the_schedule(space):
    space.add_claim(annotations={"shardwright/restored": RestoreRecord(SET, (), "2027-01-15T08:00:00Z").to_json()})
    space.close()
    space.endings = [(4, error("restore-unfinished", refused=True)), (4, error("backups-unreadable")), (0, "")]
    assert space.restore(backup={"to": "rclone:vault:"})
    assert space.commands[1:] == [[f"--from=/backups/{SET}"], [f"--from=rclone:vault:{SET}"]]
    assert space.variables == [["SHARDWRIGHT_STANDING_ORDER"], [], []]


def test_released_volumes_hold_up_the_restore_unless_the_values_name_one_backup(space):
    space.there.put("/api/v1/persistentvolumes/old", RELEASED)
    with pytest.raises(PlanError, match=r"old \(data-cache-shard-1-0\)"):
        space.restore()
    space.endings = [(0, "")]
    assert space.restore(place=f"/backups/{SET}")


def test_the_claims_of_a_removed_cluster_are_waited_for(space):
    path, space.endings = space.add_claim(deletionTimestamp="now"), [(0, "")]
    with pytest.raises(ApplyError, match="data-cache-shard-1-0"):
        space.restore()
    del space.there.objects[path]
    assert space.restore()
