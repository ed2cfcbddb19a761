"""Today's code opens what `outage.py` let the releases write, and the other records that 0.5.0 brought."""

import json
import os
import re
import shlex
from dataclasses import replace

import pytest
from tests.kit.projects import specs
from tests.released.outage import LOST_KEY, OUTAGE_PORTS
from tests.released.project import KEYS, since, unpack
from tests.released.readers import api_with, disk_of, only, serving, shell_output

from shardwright.app.backup import freshness
from shardwright.app.backup.loaded_sets import loaded_names
from shardwright.app.backup.owner import owner_without_session
from shardwright.app.environment import read
from shardwright.backups import manifest
from shardwright.backups.control.store import open_store
from shardwright.backups.ownership import is_named_by
from shardwright.model.backup_owner import Owner
from shardwright.platforms.hosts.state.host_questions import look_script
from shardwright.platforms.hosts.state.parse import parse
from shardwright.platforms.kubernetes.control.records.spread_record import read_spread
from shardwright.rendering import render

DATA = ".shardwright/outage/data/outage"


@pytest.fixture(params=since("0.5.0"))
def project(request, tmp_path):
    return unpack(request.param, tmp_path)


@pytest.fixture
def owner(project, monkeypatch):
    """The environment `rebuilt`, as today's code names it on the machine of the recording."""
    monkeypatch.setattr("socket.gethostname", lambda: "control")
    monkeypatch.chdir(project.directory)
    (project.directory / "engine.tar.gz").symlink_to("bundle.tar.gz")
    return owner_without_session(read(project.other("rebuilt").spec, passwords=False))


def test_a_deployment_still_owns_its_backup(project, owner):
    path = only(project, "sets/shared/*/manifest.json")
    assert manifest.from_json(path.read_text()).owner == owner
    assert owner.digest == json.loads(path.read_text())["deployment"]["digest"]
    assert is_named_by(owner, path.parent.name)


def test_the_record_of_loaded_sets(project):
    folder = only(project, "sets/shared/*/manifest.json").parent
    assert loaded_names(open_store(folder.parent), "rebuilt") == {folder.name}


def test_each_deployment_finds_its_own_drill(project, owner):
    place = project.directory / "sets/shared"
    on_hosts = freshness.observe(owner, place)
    assert on_hosts.drill.keys == len(KEYS)
    assert on_hosts.drill.failure == ""
    in_pods = freshness.observe(Owner("rebuilt", namespace="staging", kubernetes="a-digest"), place)
    assert in_pods.backup == ""
    assert in_pods.drill.keys == 7
    assert "killed" in in_pods.drill.failure


def test_the_spread_of_pods(project):
    with api_with(json.loads(only(project, "records/objects.json").read_text())) as api:
        assert read_spread(api, "cache") == [1, 2, 3]


def test_the_id_of_a_deployment(project):
    (project.directory / "engine.tar.gz").symlink_to("bundle.tar.gz")
    spec = read(project.other("outage", OUTAGE_PORTS).spec, passwords=False).spec
    spec = replace(specs.local(), name=spec.name, hosts=spec.hosts, paths=spec.paths)
    state = parse(shell_output(look_script([specs.blueprint_of(spec)])).lines)
    written = only(project, f"{DATA}/7370/.shardwright-deployment").read_text().strip()
    assert [saved.deployment for _, saved in state.saved_data] == [written] * 6


def test_the_files_of_a_primary_that_was_cut_off_and_replaced(project):
    aside = only(project, f"{DATA}/*/aside/*/replaced").parent
    assert any(LOST_KEY.encode() in log.read_bytes() for log in aside.glob("appendonlydir/*.aof"))
    assert disk_of(aside.parents[1]).replaced == {str(aside)}


def test_the_note_of_a_failed_replica(project):
    note = only(project, f"{DATA}/*/.shardwright-failed")
    node, seen, noted = note.read_text().split()
    (failed,) = disk_of(note.parent).failed_replicas
    assert failed.node == node
    assert failed.seen == pytest.approx(int(seen), abs=1)
    assert failed.noted == pytest.approx(int(noted), abs=1)


def test_the_reason_of_a_waiting_guard(project):
    mark = only(project, f"{DATA}/*/.shardwright-waiting")
    assert disk_of(mark.parent).waiting == mark.read_text().splitlines()[0]


def test_the_copy_stands_in_for_an_emptied_list_of_nodes(project):
    nodes = only(project, f"{DATA}/7370/nodes.conf")
    myself = re.search(r"(?m)^\w{40} \S+ myself", nodes.read_text())[0]
    written = nodes.stat().st_mtime
    nodes.write_text("")
    os.utime(nodes, (written, written))  # after a later change, the copy would count as stale
    assert myself in disk_of(nodes.parent).nodes


def test_the_seal_of_a_stopped_server_lists_its_files_as_today(project):
    seal = only(project, ".shardwright/rebuilt/data/*/*/.shardwright-sealed")
    expected = []
    for line in seal.read_text().splitlines():
        size, _, modified, name = line.split()
        inode = (seal.parent / name).stat().st_ino  # no archive keeps it
        expected.append(f"{size} {inode} {modified} {name}")
    assert expected
    listing = shell_output(f"{render('sh/disk.sh', {})}\nlist_files {shlex.quote(str(seal.parent))}; true")
    assert list(listing.lines) == expected


@pytest.mark.engine
@pytest.mark.long
def test_the_cluster_starts_after_its_outage_with_its_keys(project):
    assert any(project.directory.glob(f"{DATA}/*/.shardwright-cut-off/appendonlydir"))
    with serving(project.other("outage", OUTAGE_PORTS)) as outage:
        outage.shardwright("deploy", "outage")
        with outage.client() as cluster:
            assert {key: cluster.get(key) for key in cluster.scan_iter("key:*")} == KEYS
