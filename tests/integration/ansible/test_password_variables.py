"""The servers get the password of their own hosts, although a web server with a default is the play's first host."""

import pytest
import redis
from tests.kit.projects.ansible_project import Project, role
from tests.kit.projects.ansible_runs import BIN
from tests.kit.projects.environments import CANARY, logs_in
from tests.kit.projects.local_cluster import claimed

pytestmark = [pytest.mark.engine, pytest.mark.timeout(1500)]
long = pytest.mark.long
REAL, DEFAULT = "real-0123456789abcdef0123456789abcdef", "default-0123456789abcdef0123456789abcdef"


@pytest.fixture
def local(tmp_path):
    with claimed(tmp_path) as made:
        yield made


def accepts(local, password):
    return logs_in("127.0.0.1", local.ports[0], password)


def with_default_password(local, programs):
    project = Project(local, programs)
    project.spec["security"] = {"password": {"env": "CACHE_PASSWORD"}}
    project.defaults = {"cache_password": DEFAULT}
    project.variables = {"cache_password": REAL}
    return project


@long
def test_the_servers_get_the_password_of_their_own_group(local):
    project = with_default_password(local, BIN)
    assert (done := project.play({"tasks": [role("deploy")]})).code == 0, done
    assert accepts(local, REAL)
    assert not accepts(local, DEFAULT)


@long
def test_servers_that_have_got_the_default_take_the_real_password_as_the_hint_says(local):
    project = with_default_password(local, BIN)
    deploy = {"tasks": [role("deploy")]}
    contradicted = project.play(deploy, CACHE_PASSWORD=CANARY)
    assert "cache_password of h1 and CACHE_PASSWORD in the environment" in contradicted.out, contradicted
    assert REAL not in contradicted.out + contradicted.err
    assert not local.base.exists()

    assert (done := project.play(deploy, "-e", f"cache_password={DEFAULT}")).code == 0, done
    redis.Redis("127.0.0.1", local.ports[0], password=DEFAULT).set("key", "value")
    assert "previous: {env: OLD_PASSWORD}" in (done := project.play(deploy)).out, done
    project.spec["security"]["previous"] = {"env": "OLD_PASSWORD"}
    project.variables["old_password"] = DEFAULT
    assert (done := project.play(deploy)).code == 0, done
    assert redis.Redis("127.0.0.1", local.ports[0], password=REAL).get("key") == b"value"


@long
@pytest.mark.parametrize("way", ["spec", "environment"])
def test_a_password_in_a_template_for_all_hosts_is_that_of_the_clusters_hosts(local, way):
    project = with_default_password(local, BIN)
    deploy = {"tasks": [role("deploy")]}
    if way == "spec":
        project.spec["security"] = {"password": "{{ cache_password }}"}
    else:
        project.spec["security"] = {"password": {"env": "OTHER_NAME"}}
        deploy["environment"] = {"OTHER_NAME": "{{ cache_password }}"}
    project.defaults["shardwright_spec"] = project.spec
    backup = deploy | {"hosts": "web", "tasks": [role("backup", vars={"shardwright_to": "backups"})]}
    assert (done := project.play([deploy, backup])).code == 0, done
    assert accepts(local, REAL)
    assert not accepts(local, DEFAULT)
    assert any((local.directory / "backups").glob("**/*.rdb*"))
