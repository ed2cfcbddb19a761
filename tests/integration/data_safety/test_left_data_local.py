"""After a change of ports or of `paths.data`, a deploy does not start empty. Its hints are typed, and redis-py counts."""

import subprocess

import pytest
import redis
from tests.kit.hints.advice import advised
from tests.kit.hints.typed_lines import succeeds
from tests.kit.projects.environments import CANARY, client
from tests.kit.projects.local_cluster import claimed

pytestmark = [pytest.mark.engine, pytest.mark.timeout(900)]

KEYS = {f"key:{n}": str(n) for n in range(1000)}
DEPLOY = "shardwright deploy ."
REMOVE = "shardwright remove . --allow stops-servers"
STOP = "shardwright stop . --allow stops-servers"
ALONE = "mode: standalone"
CLUSTER = "shards: 3\nreplicas: 0\nbus_offset: 10"
SPEC = """\
name: {name}
engine: bundled
spread: none
port: {port}
hosts: [{{name: here, address: 127.0.0.1, connect: "@local", instances: {instances}}}]
ssh: {{sudo: false}}
service_manager: direct
user: ""
paths: {{base: ./base, data: ./base/{data}}}
security: {{password: {{env: SHARDWRIGHT_PASSWORD}}}}
{form}
"""


@pytest.fixture
def local(tmp_path):
    with claimed(tmp_path) as made:
        yield made


def write(local, form=ALONE, *, shift=0, data="data"):
    instances = 1 if form == ALONE else 3
    local.write(SPEC.format(name=local.name, port=local.ports[shift], instances=instances, data=data, form=form))


def connect(port, form):
    if form == ALONE:
        return client("127.0.0.1", port)
    return redis.RedisCluster("127.0.0.1", port, password=CANARY, decode_responses=True)


def deploy_and_fill(local, form=ALONE):
    succeeds(DEPLOY, local)
    with connect(local.ports[0], form) as writer:
        for key, value in KEYS.items():
            writer.set(key, value)


def kept(port, form=ALONE):
    with connect(port, form) as reader:
        return sum(reader.get(key) == value for key, value in KEYS.items())


def file_times(local):
    """Without the copy of nodes.conf, which the guard of a running server touches."""
    return {path: path.lstat().st_mtime_ns for path in local.base.rglob("*") if path.name != ".shardwright-nodes"}


def refusal(local, *options):
    """What a deploy prints that is refused, and has touched no file."""
    before = file_times(local)
    done = local.shardwright("deploy", ".", *options)
    assert done.code == 4, done
    assert file_times(local) == before
    return done.out + done.err


@pytest.mark.parametrize(
    ("form", "former", "ending"),
    [
        pytest.param(ALONE, "old", REMOVE, id="removed"),
        pytest.param(ALONE, "old", STOP, id="stopped", marks=pytest.mark.long),
        pytest.param(CLUSTER, "data", REMOVE, id="cluster-from-the-default", marks=pytest.mark.long),
    ],
)
@pytest.mark.covers("another data path")
def test_the_data_comes_along_to_another_path(local, form, former, ending):
    write(local, form, data=former)
    deploy_and_fill(local, form)
    succeeds(ending, local)
    write(local, form, shift=3, data=former)
    assert "[ports-moved]" in refusal(local, "--dry")
    write(local, form, data="new")
    subprocess.run(advised("data-path-changed", refusal(local), "mkdir"), shell=True, check=True)
    succeeds(DEPLOY, local)
    assert kept(local.ports[0], form) == 1000


@pytest.mark.long
@pytest.mark.parametrize(("form", "shift"), [(ALONE, 3), (CLUSTER, 1)], ids=["alone", "overlapping-ports"])
def test_the_data_comes_along_to_other_ports(local, form, shift):
    write(local, form)
    deploy_and_fill(local, form)
    succeeds(REMOVE, local)
    write(local, form, shift=shift)
    printed = refusal(local)
    write(local, form)
    succeeds(DEPLOY, local)
    for verb in ("backup", "remove"):
        succeeds(advised("ports-moved", printed, f"shardwright {verb}"), local)
    write(local, form, shift=shift)
    (manifest,) = local.directory.glob("moving/*/manifest.json")
    succeeds(advised("ports-moved", printed, "shardwright deploy").replace("FOLDER", manifest.parent.name), local)
    assert local.shardwright("deploy", ".").changed_nothing
    assert kept(local.ports[shift], form) == 1000


@pytest.mark.long
def test_a_namesake_is_not_blocked_and_a_consent_leaves_the_old_data_alone(local, tmp_path_factory):
    write(local, data="old")
    deploy_and_fill(local)
    succeeds(REMOVE, local)
    with claimed(tmp_path_factory.mktemp("namesake")) as other:
        other.name = local.name
        write(other)
        succeeds(DEPLOY, other)

    write(local, data="new")
    succeeds(REMOVE, local)  # with the new path, it must not forget the old one
    succeeds(f"{DEPLOY} {advised('data-path-changed', refusal(local), '--allow')}", local)
    assert kept(local.ports[0]) == 0
    succeeds(f"shardwright remove . --delete-data {local.name}", local)
    assert not (local.base / "config").exists()
    write(local, data="old")
    succeeds(DEPLOY, local)
    assert kept(local.ports[0]) == 1000
