"""A run compares the volumes of a shard, and moves the older files aside.

The scripts are real, and run on directories of this machine. The API server and the pods that mount volumes are not.
"""

import os
import subprocess
import time
from contextlib import contextmanager
from types import SimpleNamespace

import pytest
from tests.kit.fake_cluster.clock import VirtualClock
from tests.kit.kubernetes.api_server import api_server
from tests.unit.kubernetes.deployments import POD, environment

from shardwright.app.kubernetes import disks
from shardwright.errors import ApplyError
from shardwright.members.replication.recovery_phases import Consents, Survey
from shardwright.members.replication.recovery_plan import plan_recovery
from shardwright.members.replication.survey import ShardSurvey, member_at
from shardwright.model.progress import no_progress
from shardwright.model.seat import Seat
from shardwright.model.wire import Silence
from shardwright.platforms.kubernetes.control.client.api import Api
from shardwright.platforms.kubernetes.control.failures.down_pods import Skips
from shardwright.platforms.kubernetes.control.pods import pod_queries
from shardwright.platforms.survey_script import DiskVerb

SPACE = "/api/v1/namespaces/pods"
OLDER, NEWER = "cache-shard-1-0", "cache-shard-1-1"
AOF = "appendonlydir/appendonly.aof.1.incr.aof"
WRITE = b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1\r\nv\r\n"


class Shard:
    """Two pods whose servers are down, and their volumes. `unmountable` has the reason why a volume can't be mounted.

    `needed` are the pods whose copies may decide who leads.
    """

    def __init__(self, server, directory):
        self.server, self.directory, self.unmountable = server, directory, {}
        self.needed = ()
        self.last_writes = {OLDER: int(time.time()) - 600, NEWER: int(time.time()) - 60}
        for name, moment in self.last_writes.items():
            file = self.data(name) / AOF
            file.parent.mkdir(parents=True)
            file.with_name("appendonly.aof.manifest").write_text(f"file {file.name} seq 1 type i\n")
            file.write_bytes(WRITE)
            os.utime(file, (moment, moment))
            (self.data(name) / "nodes.conf").write_text(name)
            metadata = POD["metadata"] | {"uid": name}
            server.put(f"{SPACE}/pods/{name}", POD | {"metadata": metadata, "status": {}})
            claim = {"metadata": metadata, "spec": {"volumeName": name}}
            server.put(f"{SPACE}/persistentvolumeclaims/data-{name}", claim)
        clock, deployment = VirtualClock(), environment()
        platform = SimpleNamespace(
            api=Api(server.login, "", clock),
            clock=clock,
            spec=deployment.spec,
            locks=True,
            deploy=None,
            skips=Skips(),
            note_change=lambda _text: None,
            allowed=(),
        )
        session = SimpleNamespace(environment=deployment, progress=no_progress, require_lock=lambda: None)
        self.volumes = disks.Volumes(platform, session)

    def data(self, name):
        return self.directory / name / "6379"

    def is_closed(self, name):
        mark = self.data(name) / ".shardwright-pod"
        return mark.exists() and "closed" in mark.read_text()

    def read(self):
        return {seat.name: disk for seat, disk in self.volumes.read(()).items()}

    @contextmanager
    def mounted(self, names, **_):
        running = {name: name for name in names if name not in self.unmountable}
        yield SimpleNamespace(running=running, failures=self.unmountable, needed=self.needed)

    def script(self, name, script, *_):
        """Run a script on a volume. No server may run or start while its files move."""
        assert " /data/6379 " in script
        script = script.replace(" /data/6379 ", f" {self.data(name)} ")
        had_files, was_closed = (self.data(name) / AOF).exists(), self.is_closed(name)
        result = subprocess.run(["sh"], input=script, capture_output=True, text=True, timeout=300, check=False)
        if had_files and not (self.data(name) / AOF).exists():
            assert was_closed
            assert f"{SPACE}/pods/{name}" not in self.server.objects
        return result.stdout.splitlines()


@pytest.fixture
def shard(tmp_path, monkeypatch):
    with api_server() as server:
        shard = Shard(server, tmp_path)
        monkeypatch.setattr(disks, "PodStreams", lambda _api: shard)
        monkeypatch.setattr(disks, "may_exec", lambda _api, _pods: True)
        monkeypatch.setattr(disks, "lost_members", lambda *_: ())
        monkeypatch.setattr(disks, "end_disk_pods", lambda *_: None)
        monkeypatch.setattr(shard.volumes, "_mounted", shard.mounted)
        yield shard


def test_each_volume_shows_its_own_last_write(shard):
    found = shard.read()
    assert {name: found[name].position.written for name in (OLDER, NEWER)} == shard.last_writes


def test_a_volume_that_cannot_be_read_does_not_count_as_empty(shard):
    shard.unmountable[NEWER] = "FailedAttachVolume"
    (shard.data(OLDER) / ".shardwright-pod").write_text("other/pod\n")
    found = shard.read()
    assert "FailedAttachVolume" in found[NEWER].unknown
    assert "other/pod" in found[OLDER].unknown


@pytest.mark.parametrize("is_needed", [True, False])
@pytest.mark.parametrize("problem", ["FailedMount", "FailedCreate", "unreadable"])
def test_a_primary_starts_without_a_copy_that_may_lead_only_with_consent(shard, problem, is_needed):
    shard.needed = (OLDER, NEWER) if is_needed else ()
    if problem == "unreadable":
        (shard.data(NEWER) / ".shardwright-pod").write_text("other/pod\n")
    else:
        shard.unmountable[NEWER] = problem
    for _ in range(2):  # a run waits only in its first survey
        found = shard.read()
        seats = (Seat(OLDER, ""), Seat(NEWER, ""))
        primary, replica = (member_at(seat, Silence(seat, "refused", ""), found[seat.name]) for seat in seats)
        survey = Survey([ShardSurvey("slots 0-5460", primary, (replica,))], keeps_starting=True)
        assert (plan_recovery(survey, Consents()).refusal is not None) == is_needed
        assert plan_recovery(survey, Consents(["discards-writes"])).refusal is None
        shard.needed = ()


@pytest.mark.parametrize("with_identity", [False, True])
def test_only_the_named_volume_has_its_files_moved_aside(shard, with_identity):
    shard.volumes.set_aside([OLDER], with_identity=with_identity)
    data = shard.data(OLDER)
    assert [file.read_bytes() for file in data.glob(f"aside/*/{AOF}")] == [WRITE]
    assert not (data / AOF).exists()
    assert (data / "nodes.conf").exists() != with_identity
    assert not shard.is_closed(OLDER)
    assert (shard.data(NEWER) / AOF).read_bytes() == WRITE
    assert f"{SPACE}/pods/{NEWER}" in shard.server.objects


@pytest.mark.parametrize("is_newer", [False, True])
def test_only_a_set_that_is_not_newer_gets_the_mark_to_expire(shard, is_newer):
    shard.volumes.set_aside([OLDER])
    (kept,) = shard.data(OLDER).glob("aside/*")
    shard.volumes.mark([OLDER], DiskVerb.REPORTED, [f"{'newer' if is_newer else 'older'}:{kept.name}"])
    assert (kept / "reported").exists() != is_newer


@pytest.mark.parametrize(("marks", "is_found"), [((), False), (("facts",), True), (("facts", "reported"), False)])
def test_a_running_pod_tells_of_a_set_until_that_may_expire(shard, monkeypatch, marks, is_found):
    kept = shard.data(NEWER) / "aside/20260314T021500Z"
    kept.mkdir(parents=True)
    for mark in marks:
        (kept / mark).touch()
    streams = SimpleNamespace(script=lambda _pod, text, *_: subprocess.getoutput(text).splitlines())
    monkeypatch.setattr(pod_queries, "PodStreams", lambda _api: streams)
    pod = SimpleNamespace(name=NEWER, answers=True, serverless=False)
    assert pod_queries.any_files_aside(shard.volumes.platform.api, [pod], str(shard.data(NEWER))) == is_found


def test_files_that_cannot_be_kept_stay_in_place(shard):
    (shard.data(OLDER) / "aside").write_text("not a directory")
    with pytest.raises(ApplyError, match="could not be marked or moved aside"):
        shard.volumes.set_aside([OLDER])
    assert (shard.data(OLDER) / AOF).read_bytes() == WRITE
    assert not shard.is_closed(OLDER)


def test_no_pod_is_deleted_if_its_volume_cannot_be_mounted(shard):
    shard.unmountable[OLDER] = "FailedMount"
    with pytest.raises(ApplyError, match="FailedMount"):
        shard.volumes.set_aside([OLDER])
    assert f"{SPACE}/pods/{OLDER}" in shard.server.objects
