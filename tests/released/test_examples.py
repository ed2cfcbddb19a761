"""Today's code opens what `examples.py` let the releases write, and continues their unfinished work."""

import base64
import hashlib
import json
import re
import shutil
from dataclasses import replace
from pathlib import PurePosixPath
from types import SimpleNamespace

import pytest
import redis
from redis.crc import key_slot
from tests.kit.fake_cluster.clock import VirtualClock
from tests.kit.loopback.servers import bundled_binary
from tests.kit.pods.helm import HELM, needs_helm
from tests.kit.projects import specs
from tests.released.examples import build_modules
from tests.released.project import IMPORTED, KEYS, PASSWORD, PLACE, VERSIONS, objects, since, unpack
from tests.released.readers import api_with, lacking, serving, shell_output

from shardwright.app.reboot.resume import Task, earlier_turns
from shardwright.app.reconcile.consents import token_of
from shardwright.app.reconcile.inputs import Inputs, identity_of
from shardwright.backups import manifest as backup_manifest
from shardwright.model.progress import no_progress
from shardwright.model.reboot import Turn
from shardwright.platforms.hosts.control.rebooter import Rebooter
from shardwright.platforms.hosts.state.host_questions import look_script
from shardwright.platforms.hosts.state.parse import parse
from shardwright.platforms.kubernetes.control.records.reconciler_status import read_status

OUTSIDE_SHARD_2 = {key: value for key, value in KEYS.items() if not 5462 <= key_slot(key.encode()) <= 10922}


@pytest.fixture(params=since("0.3.0"))
def project(request, tmp_path):
    return unpack(request.param, tmp_path)


def backup_in(project, folder, number):
    """The set, and its folder. Written again, its manifest has the same bytes."""
    (path,) = project.directory.glob(f"sets/{folder}/*/manifest.json")
    backup = backup_manifest.from_json(path.read_text())
    assert json.loads(path.read_text())["format"] == number
    assert backup_manifest.to_json(backup) == path.read_text()
    return backup, path.parent


def test_the_manifest_of_a_partial_backup(project):
    backup, _ = backup_in(project, "partial", 2)
    assert (backup.missing_shards, str(backup.missing_slots)) == (("shard-2",), "5462-10922")
    assert sum(shard.counts.keys for shard in backup.shards) == len(OUTSIDE_SHARD_2)


def test_the_manifest_of_a_backup_with_modules(project):
    backup, _ = backup_in(project, "modules", 3)
    assert sorted((one.name, one.version, one.path) for one in backup.modules) == [
        ("search", 1, f"{PLACE}/search.so"),
        ("tally", 7, f"{PLACE}/tally.so"),
    ]
    assert (backup.indexes.count, [shard.counts.keys for shard in backup.shards]) == (2, [len(KEYS) + 1])


@pytest.mark.engine
@pytest.mark.sampled(1)
def test_a_partial_backup_is_checked(project):
    said = project.shardwright("backup", "check", backup_in(project, "partial", 2)[1]).stdout
    assert (f"{len(OUTSIDE_SHARD_2)} keys" in said, "shard-2" in said) == (True, True), said


@pytest.mark.engine
@pytest.mark.long
def test_a_partial_backup_is_restored(project):
    _, folder = backup_in(project, "partial", 2)
    with serving(project.other("three", range(7390, 7393))) as three:
        three.shardwright("restore", "three", "--from", folder, "--allow=skips-damaged-shards")
        with three.client() as cluster:
            assert {key: cluster.get(key) for key in cluster.scan_iter("key:*")} == OUTSIDE_SHARD_2


@pytest.mark.long
@pytest.mark.engine
def test_a_backup_with_modules_is_restored(project):
    build_modules(project)
    with serving(project.other("tally")) as tally:
        tally.spec.write_text(tally.spec.read_text().replace(PLACE, str(project.directory)))
        tally.shardwright("restore", "tally", "--from", "sets/modules", "--allow=loses-indexes")
        assert tally.keys("key:*") == KEYS
        with tally.client(redis.Redis) as server:
            assert server.execute_command("tally.get", "visits") == 41


@pytest.mark.engine
@pytest.mark.sampled(0, always=["0.3.0"])
def test_an_interrupted_import_is_reported_and_continued(project):
    with serving(project.other("importing")) as importing:
        deployed = importing.shardwright("deploy", "importing", exits=(0, 1))
        said = importing.shardwright("status", "importing", "--json", exits=(1,)).stdout
        assert "import-unfinished" in said, deployed
        assert "the import of source.rdb has not finished" in said
        assert 0 < len(importing.keys("imported:*")) < len(IMPORTED)
        command = ["import", "importing", "--from=source.rdb"]
        # Since 0.4.0, an import counts its writes. The restart has reset the counts, so it asks before it continues.
        if project.version in since("0.4.0"):
            assert "since the import began" in importing.shardwright(*command, exits=(4,)).stderr
            command.append("--allow=overwrites-keys")
        importing.shardwright(*command)
        assert importing.keys("imported:*") == IMPORTED
        with importing.client(redis.Redis) as server:
            assert not server.function_list()


@pytest.mark.engine
@pytest.mark.parametrize(
    "interrupted", [pytest.param(False, marks=pytest.mark.long), True], ids=["finished", "interrupted"]
)
@pytest.mark.sampled(0, always=["0.3.0-interrupted", f"{VERSIONS[-1]}-interrupted"])
def test_a_takeover_is_continued_and_its_way_back_works(project, interrupted):
    with serving(project.other("taken")) as taken:
        (script,) = taken.base.glob("config/*/*.give-back")
        if interrupted:  # before the copy: only PORT.old-server says where the data is
            script.with_suffix(".taken-over").unlink()
            shutil.rmtree(next(taken.base.glob("data/*/*/appendonlydir")))
        consents = ["--allow=take-over,restarts-without-replica"] if interrupted else []
        taken.shardwright("deploy", "taken", *consents)
        assert taken.keys("key:*") == KEYS
        with taken.client(redis.Redis) as server:
            server.set("key:later", "after the takeover")
        taken.run("sh", script)
        with taken.old_server(bundled_binary()):
            assert taken.keys("key:*") == KEYS | {"key:later": "after the takeover"}


def test_the_takeover_of_a_service_is_found(project):
    root, local = PurePosixPath(project.directory / "host"), specs.local()
    paths = replace(local.paths, config=root / "etc/shardwright", prefix=root / "opt", data=root / "data")
    script = look_script([specs.blueprint_of(replace(local, name="trial", paths=paths))])
    state = parse(shell_output(script).lines)
    assert (state.retired_units, state.unfinished_takeovers) == (("redis-server.service", "redis.service"), ())
    (project.directory / "host/etc/shardwright/trial/6379.taken-over").unlink()
    assert parse(shell_output(script).lines).unfinished_takeovers == (6379,)


def test_the_note_of_an_interrupted_reboot(project):
    def read(_, script, seconds):
        script = script.replace("/var/lib/", f"{project.directory}/host/var/lib/")
        return shell_output(script.replace("/proc/sys/kernel/random/boot_id", str(project.directory / "boot")))

    note = project.directory / "host/var/lib/shardwright-reboot-trial/progress"
    note.touch()  # after a day, a run starts over
    job, boot = re.search(r"job\t(\w{64})\n.*noted-boot\t([\w-]{36})", note.read_text(), re.DOTALL).groups()
    spec = replace(specs.lab(), name="trial")
    rebooter = Rebooter(spec, spec.hosts[0], SimpleNamespace(read=read), tuple, VirtualClock(), no_progress)
    for now, turn in ((boot, Turn.REBOOTING), ("a-later-boot", Turn.RETURNING)):
        (project.directory / "boot").write_text(now)
        state = rebooter.look()
        assert (state.note.job, state.note.boot, state.running, state.exit_code) == (job, boot, False, 0)
        assert earlier_turns({"h1": state}, Task(job, patches=True, if_needed=False)) == {"h1": turn}


def status_in(project, phase):
    stored = json.loads((project.directory / f"reconciler/{phase}.json").read_text())
    with api_with({"configmaps/cache-status": stored}) as api:
        return read_status(api, "cache"), stored["data"]


@pytest.mark.parametrize(("phase", "problem"), [("Proved", ""), ("Blocked", "hazard-not-allowed"), ("Paused", "")])
def test_the_status_of_the_reconciler(project, phase, problem):
    status, _ = status_in(project, phase)
    assert (status.phase, status.problem, status.paused) == (phase, problem, phase == "Paused")
    assert status.proved == hashlib.sha256((project.directory / "reconciler/cluster.yml").read_bytes()).hexdigest()[:12]
    assert (status.volumes, status.tokens_used, status.of_chart) == ({f"pvc-{n}" for n in range(8)}, 1, True)


def test_the_consent_that_a_status_asks_for_still_holds(project, tmp_path):
    status, data = status_in(project, "Blocked")
    file = project.directory / "reconciler/cluster.yml"
    version = Inputs(file, identity_of(file), None, tmp_path).spec_version()
    assert version == status.proved
    assert f"add moves-most-slots@{token_of(version, status.uid, status.tokens_used)} to allow" in data["hint"]


def of_kind(found, kind):
    (one,) = (one for (its, _), one in found.items() if its == kind)
    return one


def test_the_reconciler_reads_the_spec_of_a_helm_release(project, tmp_path):
    file = tmp_path / "cluster.yml"
    file.write_text(of_kind(objects(project.directory / "helm/rendered"), "ConfigMap")["data"]["cluster.yml"])
    secret = {"data": {"password": base64.b64encode(PASSWORD.encode()).decode()}}
    with api_with({"secrets/cache-login": secret}) as api:
        spec = Inputs(file, identity_of(file), api, tmp_path).load().spec
    assert (spec.name, spec.shards, spec.kubernetes.namespace) == ("cache", 4, "redis")
    assert dict(spec.settings) == {"maxmemory": "100mb", "lazyfree-lazy-expire": "yes"}


@needs_helm
def test_the_chart_refuses_an_image_that_needs_wider_rights(tmp_path):
    with pytest.raises(AssertionError, match=r"image is \S+:0\.5\.0, .* Set image to"):
        unpack("0.5.0", tmp_path).render_chart(HELM, "today")


@needs_helm
def test_the_chart_upgrades_a_release_with_its_values(project):
    """The ConfigMap is immutable, and with another text the tokens of all consents would end."""
    project.set_image("helm")
    before, today = objects(project.directory / "helm/rendered"), project.render_chart(HELM, "today")
    assert before.keys() - today.keys() == set()
    assert of_kind(today, "ConfigMap")["data"] == of_kind(before, "ConfigMap")["data"]
    old, new = of_kind(before, "Deployment")["spec"], of_kind(today, "Deployment")["spec"]
    assert new["selector"] == old["selector"]
    for pod in (old, new):
        for probe in ("readinessProbe", "livenessProbe"):  # no value sets them
            del pod["template"]["spec"]["containers"][0][probe]
        del pod["template"]["spec"]["containers"][0]["resources"]["requests"]  # these values leave them to the chart
    assert lacking(old["template"], new["template"]) == []
    assert lacking(of_kind(before, "NetworkPolicy"), of_kind(today, "NetworkPolicy")) == []
    for kind in ("RoleBinding", "ClusterRoleBinding"):
        assert of_kind(today, kind)["roleRef"] == of_kind(before, kind)["roleRef"]
