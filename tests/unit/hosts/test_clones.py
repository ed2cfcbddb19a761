"""Only the copy of another member's disk passes for a clone, and its reset deletes no data."""

import subprocess
from dataclasses import replace

import pytest
from tests.kit.loopback.host_changes import sh

from shardwright.platforms.hosts.state import preflight
from shardwright.platforms.hosts.state.clones import as_reset, original_of
from shardwright.platforms.hosts.state.host_questions import script_text
from shardwright.platforms.hosts.state.model import DataState, SavedData
from shardwright.spec.model import ServiceManager

__all__ = ["sh"]


def stopped_copy(environment, blueprint, running, mark="h2", expected="h2", address_of=1, **saved):
    server = blueprint.servers[0]
    state = replace(
        running,
        data=((server.name, DataState(rdb=100, real=server.data, mark=f"shardwright captured {mark} 6379")),),
        expected_marks=((6379, f"shardwright captured {expected} 6379"),) if expected else (),
        saved_data=((server.data, SavedData(**saved)),),
        units=(),
        pidfiles=(),
        listeners=(),
        processes=(),
    )
    binds = () if address_of is None else (f"bind {environment.spec.hosts[address_of].address}",)
    return replace(state, announces=(), config_lines=tuple((blueprint.servers[0].name, line) for line in binds))


@pytest.mark.parametrize(
    ("facts", "is_clone"),
    [
        pytest.param({}, True, id="the whole disk"),
        pytest.param({"expected": "", "address_of": None}, True, id="only the data, or an interrupted reset"),
        pytest.param({"address_of": 0}, False, id="swapped names"),
        pytest.param({"expected": "h1", "address_of": None}, False, id="a member with the wrong disk"),
        pytest.param({"exported": True}, False, id="NFS"),
        pytest.param({"mark": "old", "expected": "old"}, False, id="renamed"),
        pytest.param({"mark": "h1", "expected": "h1", "address_of": 0}, False, id="itself"),
    ],
)
def test_what_passes_for_a_clone(environment, blueprint, running, facts, is_clone):
    original = original_of(environment.spec, blueprint, stopped_copy(environment, blueprint, running, **facts))
    assert original == (environment.spec.hosts[1] if is_clone else None)


def test_a_running_server_is_never_reset(environment, blueprint, running):
    state = replace(stopped_copy(environment, blueprint, running), units=running.units, pidfiles=running.pidfiles)
    assert original_of(environment.spec, blueprint, state) is None


def test_the_checks_take_a_reset_clone_for_a_new_host(environment, blueprint, running):
    spec, state = environment.spec, stopped_copy(environment, blueprint, running)
    original = environment.blueprints.of(spec.hosts[1])[ServiceManager.SYSTEMD]
    assert [error.code for error in preflight.refusals(spec, spec.hosts[0], blueprint, state)] == [
        "data-dir-of-another"
    ]
    assert preflight.refusals(spec, spec.hosts[0], blueprint, as_reset(original, state)) == ()


def call(sh, directory, command):
    library = "refuse() { exit 1; }\n" + script_text("remove.sh").replace("/proc/self/mountinfo", "mountinfo")
    return subprocess.run([sh / "sh", "-c", library + command], cwd=directory, check=False).returncode


@pytest.mark.parametrize(("mark", "is_moved"), [("original", True), ("another", False)])
def test_only_files_with_the_mark_of_the_original_are_moved(sh, tmp_path, mark, is_moved):
    files = {".shardwright-node": f"{mark}\n", ".shardwright-running": "1", "dump.rdb": "keys", "nodes.conf": "id"}
    (data := tmp_path / "data").mkdir()
    for name, text in files.items():
        (data / name).write_text(text)
    assert call(sh, tmp_path, "shelve_copy '' data original && shelve_copy '' data original") == 0
    (place,) = data.iterdir() if is_moved else (data,)
    assert {file.name: file.read_text() for file in place.iterdir()} == files


@pytest.mark.parametrize(
    ("root", "kind", "is_own"),
    [
        ("/", "xfs", True),
        ("/@data", "btrfs", True),
        ("/srv/cache", "ext4", False),
        ("/", "virtiofs", False),
        ("/", "nfs4", False),
    ],
)
def test_storage_that_the_original_may_share_is_refused(sh, tmp_path, root, kind, is_own):
    mounts = ("1 0 8:1 / / rw - ext4 /dev/a rw", f"2 1 8:2 {root} {tmp_path.resolve()} rw shared:1 - {kind} /dev/b rw")
    (tmp_path / "mountinfo").write_text("\n".join(mounts))
    assert (call(sh, tmp_path, "require_own_disks . missing") == 0) == is_own
