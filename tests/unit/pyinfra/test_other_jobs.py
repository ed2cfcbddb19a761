"""A run of pyinfra that does not concern the cluster reads its secrets only on demand. Only `@local` is ever contacted."""

import json
import os
import subprocess

import pytest
from tests.kit.projects.environments import PYINFRA

SPEC = """\
name: cache
engine: {product: valkey, bundle: built-by-another-job.tar.gz}
spread: none
hosts: [{name: c1, address: 192.0.2.1, connect: c1.invalid, ports: [7001, 7002, 7003, 7004, 7005, 7006]}]
ssh: {key: no-such-key}
security: {password: {env: CACHE_PASSWORD}}
"""
DEPLOY = """\
from pyinfra.operations import server
from shardwright.deploys import cluster

cache = cluster("cache.yml")
server.shell(f"echo {cache.urls[0]} >urls", _if=cache.did_succeed)
"""
OWN = 'web = ["@local"]\ncache = [("c1", {"ssh_hostname": "c1.invalid"})]\n'
LOADED = """\
from shardwright.inventory import load_inventory

web = ["@local"]
globals().update(load_inventory("cache.yml"))
"""
WITH_USERS = """\
name: cache
engine: valkey
mode: standalone
transport: ssh
hosts: [{name: c1, address: 127.0.0.2, connect: c1.invalid}]
security: {password: {env: CACHE_PASSWORD}}
users: {shop: {role: app, password: {env: SHOP_PASSWORD}}}
tls: true
"""
PASSWORDS = {"CACHE_PASSWORD": "what-default-logs-in-with", "SHOP_PASSWORD": "what-the-shop-logs-in-with"}
WRITE_LOGINS = """\
from io import StringIO
from pyinfra.operations import files
from shardwright.deploys import cluster

cache = cluster("cache.yml")
template = StringIO("{{ [cache.connect(password=True), cache.connect('shop', password=True)] | tojson }}")
files.template(template, "logins", cache=cache)
"""
WEB_JOB = {"cache.yml": WITH_USERS, "inventory.py": OWN, "deploy.py": WRITE_LOGINS}


def pyinfra(directory, *words, variables=(), **files):
    (directory / "sub").mkdir()
    for name, text in ({"cache.yml": SPEC, "deploy.py": DEPLOY} | files).items():
        (directory / "sub" / name).write_text(text)
    env = {"PATH": os.environ["PATH"], "HOME": str(directory), **dict(variables)}
    line = [PYINFRA, "sub/inventory.py", "sub/deploy.py", *words]
    return subprocess.run(
        line, cwd=directory, env=env, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=300, check=False
    )


@pytest.mark.parametrize("inventory", [OWN, LOADED], ids=["own", "loaded"])
def test_a_rolling_job_on_the_web_hosts_gets_the_urls_without_the_password(tmp_path, inventory):
    done = pyinfra(tmp_path, "-y", "--limit", "web", "--serial", "--data", "servers=2", **{"inventory.py": inventory})
    assert done.returncode == 0, done.stderr
    assert "cache: skipped" in done.stderr
    assert (tmp_path / "urls").read_text() == "redis://192.0.2.1:7001\n"
    assert not (tmp_path / "reports").exists()


@pytest.mark.parametrize(
    "files",
    [{}, {"inventory.py": LOADED, "deploy.py": WRITE_LOGINS.replace('"cache.yml"', "")}],
    ids=["own", "loaded"],
)
def test_a_job_on_the_web_hosts_that_asks_for_passwords_gets_the_real_ones(tmp_path, files):
    done = pyinfra(tmp_path, "-y", "--limit", "web", variables=PASSWORDS, **WEB_JOB | files)
    assert done.returncode == 0, done.stderr
    default, shop = json.loads((tmp_path / "logins").read_text())
    assert default["password"] == "what-default-logs-in-with"
    assert shop["client_urls"] == ["rediss://shop:what-the-shop-logs-in-with@127.0.0.2:6379"]
    assert "logs-in-with" not in done.stdout + done.stderr
    assert not any(tmp_path.rglob("ca.key"))


@pytest.mark.parametrize("flag", ["-y", "--dry"])
def test_if_they_cannot_be_read_the_job_fails_and_its_file_stays(tmp_path, flag):
    (tmp_path / "logins").write_text("as before")
    done = pyinfra(tmp_path, flag, "--limit", "web", **WEB_JOB)
    assert done.returncode == 2, done.stderr
    assert "[password-env-missing]" in done.stderr
    assert (tmp_path / "logins").read_text() == "as before"


def test_a_limit_that_has_a_host_of_the_cluster_needs_the_password(tmp_path):
    files = {
        "cache.yml": SPEC.replace("192.0.2.1, connect: c1.invalid", '127.0.0.1, connect: "@local"'),
        "inventory.py": LOADED.replace('["@local"]', '[("w1", {"ssh_hostname": "w1.invalid"})]'),
    }
    done = pyinfra(tmp_path, "--dry", "--limit", "cache", **files)
    assert (done.returncode, "[password-env-missing]" in done.stderr) == (2, True), done.stderr
    assert "[bundle-missing]" in done.stderr


def test_a_missing_spec_is_not_to_be_written_by_init(tmp_path):
    files = {"inventory.py": 'web = ["@local"]', "deploy.py": DEPLOY.replace("cache.yml", "other.yml")}
    done = pyinfra(tmp_path, "-y", **files)
    assert (done.returncode, "--chdir" in done.stderr, "shardwright init" in done.stderr) == (2, True, False), (
        done.stderr
    )
