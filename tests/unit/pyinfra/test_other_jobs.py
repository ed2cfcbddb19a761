"""A run of pyinfra that does not concern the cluster needs none of its secrets. Only `@local` is ever contacted."""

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


def pyinfra(directory, *words, **files):
    (directory / "sub").mkdir()
    for name, text in ({"cache.yml": SPEC, "deploy.py": DEPLOY} | files).items():
        (directory / "sub" / name).write_text(text)
    env = {"PATH": os.environ["PATH"], "HOME": str(directory)}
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
