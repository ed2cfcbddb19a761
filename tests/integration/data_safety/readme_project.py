"""The README's project on lab hosts, and a client that writes to it."""

from __future__ import annotations

from contextlib import contextmanager, suppress
from itertools import count

import redis
from redis.exceptions import RedisClusterException
from tests.docs.pages import ROOT, blocks
from tests.integration.data_safety.lab_project import Project
from tests.kit.repeating import repeating
from tests.kit.traffic.cluster_client import ClusterClient

README = (ROOT / "README.md").read_text()
(SPEC,) = blocks(README, "yaml")


def readme_project(folder, lab):
    """Only the ssh configuration is not the README's. Its inventory has no zones."""
    lab.fresh(3, file_system="ext4")
    project = Project(folder, lab, instances=3)
    names = [host.name for host in project.hosts]
    (folder / "inventory.py").write_text(f'cache = ({names}, {{"ssh_config_file": "ssh_config"}})\n')
    (folder / "deploy.py").write_text(*blocks(README, "python"))
    return project


def deploy(project, spec):
    (project.folder / "cache.yml").write_text(spec)
    result = project.deploy()
    assert result.proved, result
    return result


@contextmanager
def writing(project, acknowledged):
    """A client writes new keys. Those that a server has acknowledged go into `acknowledged`."""
    numbers = count()

    def write():
        number = next(numbers)
        # redis-py 8.2 raises an AttributeError if it is redirected to a server that has just left its map.
        with suppress(redis.RedisError, RedisClusterException, AttributeError):
            cluster.set(f"written-{number}", number)
            acknowledged[f"written-{number}"] = str(number)

    with (
        ClusterClient(project.hosts[0].address, 6379, **project.options) as cluster,
        repeating(write, pause=0.01, limit=120),
    ):
        yield


def missing_keys(project, keys):
    with project.cluster() as cluster:
        values = cluster.mget_nonatomic([*keys])
    return [key for key, value in zip(keys, values, strict=True) if value != keys[key]]
