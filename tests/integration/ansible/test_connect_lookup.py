"""The lookup `connect` gives an application its addresses, also in a run that leaves out the deploy."""

import json
import re

import pytest
import redis
from tests.kit.projects.ansible_project import role
from tests.kit.projects.ansible_repository import GROUP_VARS, PASSWORD, VAULT, Repository
from tests.kit.projects.ansible_runs import BIN
from tests.kit.projects.environments import ROOT
from tests.kit.projects.local_cluster import claimed

long = pytest.mark.long
DEPLOY = {"hosts": "cache", "tasks": [role("deploy", tags="cache")]}


@pytest.fixture
def local(tmp_path):
    with claimed(tmp_path) as made:
        yield made


def application(arguments="'cache'", **keywords):
    """A play that writes the lookup's result into a file."""
    lookup = f"lookup({', '.join(filter(None, (repr('shardwright.deploy.connect'), arguments)))})"
    task = {"copy": {"content": f"{{{{ {lookup} | to_json }}}}", "dest": "{{ playbook_dir }}/app.json"}, "tags": "app"}
    return {"hosts": "web", "tasks": [task]} | keywords


def fields(repository, plays, options=""):
    assert (done := repository.play(plays, options)).code == 0, done
    return json.loads((repository.directory / "app.json").read_text())


@pytest.mark.parametrize("options", ["--limit web", pytest.param("--tags app", marks=long)])
def test_it_needs_neither_the_servers_nor_the_vault(local, options):
    repository = Repository(local, BIN)
    secret = repository.shell(f"ansible-vault encrypt_string {VAULT} --name vault_cache_password {PASSWORD}").out
    repository.write(f"{GROUP_VARS}/cache/vault.yml", secret)
    repository.spec["security"] = {"password": "{{ cache_password }}"}
    repository.save()
    found = fields(repository, [DEPLOY, application()] if options == "--limit web" else [application()], options)
    assert found["client_urls"] == [f"redis://127.0.0.1:{local.ports[0]}"]
    assert found["password_needed"]
    assert "password" not in found
    assert not found["may_include_spares"]
    assert not local.base.exists()


@long
@pytest.mark.engine
def test_the_manuals_play_gives_a_url_that_logs_in(local):
    repository = Repository(local)
    repository.lock_up()
    assert (done := repository.play([DEPLOY])).code == 0, done
    page = (ROOT / "docs/hosts/ansible-lookup.md").read_text()
    repository.write("app.yml", re.search(r"```yaml\n(.*?)```", page, re.DOTALL)[1])
    file = repository.directory / "app.env"
    done = repository.shell(f"ansible-playbook -i inventories/production app.yml {VAULT} -vvv -e app_env_file={file}")
    assert done.code == 0, done
    assert PASSWORD not in done.out + done.err
    assert redis.Redis.from_url(file.read_text().strip().removeprefix("REDIS_URLS=")).ping()

    command = json.loads(repository.command("connect --json").out)
    assert fields(repository, [DEPLOY, application()], f"{VAULT} --tags app") == command | {"may_include_spares": False}


@long
def test_it_sees_the_plays_variables_as_a_role_does(local):
    repository = Repository(local, BIN)
    repository.spec["users"] = {"shop": {"role": "app", "password": {"env": "SHOP_PASSWORD"}}}
    repository.variables["shop_password"] = "a-mere-default-0123456789abcdef0123456789"
    repository.write(f"{GROUP_VARS}/all.yml", {"shardwright_spec": repository.spec})
    repository.spec = None
    repository.save()
    repository.write("secrets.yml", {"vault_cache_password": PASSWORD[::-1], "shop_password": PASSWORD})
    # The lookup must not evaluate the environment that contains it.
    environment = {"URL": "{{ lookup('shardwright.deploy.connect').client_urls[0] }}"}
    play = application("user='shop', password=true", vars_files=["secrets.yml"], environment=environment)
    assert fields(repository, [play])["client_urls"] == [f"redis://shop:{PASSWORD}@127.0.0.1:{local.ports[0]}"]


@long
def test_it_takes_a_spec_and_refuses_what_it_would_misread(local):
    repository = Repository(local)
    host = {"name": "a", "address": "127.0.0.1", "connect": "@local", "ports": [local.ports[1]]}
    own = repository.spec | {"name": "own", "hosts": [host]}
    found = fields(repository, [application("spec=own", vars={"own": own})])
    assert found["client_urls"] == [f"redis://127.0.0.1:{local.ports[1]}"]
    for arguments, words in (
        ("'cache', username='shop'", "username is no option"),
        ("'cache', user='shop'", "user-unknown"),
        ("'cache', password=true", "CACHE_PASSWORD"),
        ("'web'", "spec-missing"),
    ):
        done = repository.play([application(arguments)])
        assert done.code == 2
        assert words in done.out + done.err, done


@long
@pytest.mark.engine
@pytest.mark.timeout(1500)
def test_it_asks_the_servers_for_spares_or_warns(local):
    repository = Repository(local)
    del repository.spec["mode"]
    repository.spec |= {"shards": 3, "replicas": 0, "spread": "none", "bus_offset": 10}
    repository.variables["cache_password"] = PASSWORD
    repository.host["shardwright_ports"] = local.ports[1:4]
    repository.save()
    assert (done := repository.play([DEPLOY])).code == 0, done
    # From the spec alone, this first port would seem to be a member.
    repository.host["shardwright_ports"] = local.ports[:4]
    repository.save()
    assert (done := repository.play([DEPLOY])).code == 0, done

    found = fields(repository, [application()])
    assert sorted(server["port"] for server in found["servers"]) == local.ports[1:4]
    assert not found["may_include_spares"]

    local.end()
    assert "stopped servers" in " ".join(repository.play([application()]).err.split())
    found = json.loads((repository.directory / "app.json").read_text())
    assert found["may_include_spares"]
    assert {server["port"] for server in found["servers"]} & {*local.ports[1:4]}
