"""A host with a new name keeps its data; a host or an export of another deployment does not pass for one."""

import subprocess
from dataclasses import replace

import pytest

from shardwright.platforms.hosts.changes.actions import RenameMark
from shardwright.platforms.hosts.changes.plan import changes
from shardwright.platforms.hosts.state import preflight
from shardwright.platforms.hosts.state.host_questions import script_text
from shardwright.platforms.hosts.state.marks import doubtful_renames, mixed_deployments
from shardwright.platforms.hosts.state.model import DataState, SavedData
from shardwright.platforms.hosts.state.parse import parse
from shardwright.spec.model import ServiceManager


def marked(state, blueprint, host, expected="", **saved):
    server = blueprint.servers[0]
    data = DataState(rdb=100, real=server.data, mark=f"shardwright captured {host} 6379")
    notes = ((6379, f"shardwright captured {expected} 6379"),) if expected else ()
    saved_data = ((server.data, SavedData(**saved)),)
    return replace(state, data=((server.name, data),), expected_marks=notes, saved_data=saved_data)


@pytest.mark.parametrize(
    ("mark", "expected", "exported", "is_renamed"),
    [
        pytest.param("old", "old", True, True, id="its own export"),
        pytest.param("h1", "old", False, True, id="interrupted"),
        pytest.param("old", "", False, True, id="removed"),
        pytest.param("old", "", True, False, id="an export that it has never used"),
        pytest.param("old", "h1", False, False, id="another disk"),
        pytest.param("h2", "h2", False, False, id="another host of the spec"),
    ],
)
def test_a_mark_with_another_host(environment, blueprint, running, mark, expected, exported, is_renamed):
    state = marked(running, blueprint, mark, expected, exported=exported)
    errors = preflight.refusals(environment.spec, environment.spec.hosts[0], blueprint, state)
    assert [error.code for error in errors] == ([] if is_renamed else ["data-dir-of-another"])
    assert not is_renamed or RenameMark in [type(change.action) for change in changes(blueprint, state).changes]


@pytest.mark.parametrize(
    ("disks", "doubted"),
    [
        ("h1:a h2:a h3:a", []),
        ("h1:a h2: bare", []),
        ("x1: x2: x3:", []),
        ("x1:a h2:a bare", []),
        ("h1:b h2:a h3:a", ["h1:6379"]),
        ("x1:a bare bare", ["h1"]),
        ("x1: h2:a h3:a", ["h1"]),
    ],
)
def test_hosts_of_another_deployment(environment, bare, disks, doubted):
    """Each disk has the name of a host in its mark, and the ID of a deployment."""
    hosts = []
    for host, disk in zip(environment.spec.hosts, disks.split(), strict=False):
        blueprint = environment.blueprints.of(host)[ServiceManager.SYSTEMD]
        name, _, deployment = disk.partition(":")
        hosts.append((blueprint, bare if disk == "bare" else marked(bare, blueprint, name, deployment=deployment)))
    assert [hazard.subject for hazard in (*mixed_deployments(hosts), *doubtful_renames(hosts))] == doubted


def test_the_stored_notes_are_read(tmp_path):
    """Hosts keep these files. Never change their texts here."""
    stored = {
        "config/cache/data-left-in": f"{tmp_path}/gone/cache\n{tmp_path}/old/cache\n",
        "old/cache/7000/.shardwright-node": "shardwright cache h1 7000\n",
        "old/cache/7000/.shardwright-deployment": "0123456789abcdef0123456789abcdef\n",
        "old/cache/7000/dump.rdb": "REDIS0010",
    }
    for name, text in stored.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    script = "".join(map(script_text, ("other_users.sh", "saved_data.sh", "left_data.sh", "gather.sh")))
    variables = {
        "PATH": "/usr/bin:/bin",
        "SW_DATA": f"{tmp_path}/new/cache/7000",
        "SW_DATA_NOTE": f"{tmp_path}/config/cache/data-left-in",
    }
    output = subprocess.check_output(["sh", "-c", script, "gather", "instances"], env=variables, text=True)
    state, directory = parse(output.splitlines()), f"{tmp_path}/old/cache/7000"
    assert state.marked_data == ((directory, "shardwright cache h1 7000"),)
    assert state.saved_in(directory).deployment == "0123456789abcdef0123456789abcdef"
