"""A low soft limit of open files, as macOS has, does not end a run."""

import pytest
from tests.kit.projects.environments import SHARDWRIGHT
from tests.kit.projects.local_cluster import STANDALONE, claimed
from tests.kit.projects.own_script import command

pytestmark = [pytest.mark.engine, pytest.mark.long]


def test_a_deploy_raises_its_own_limit(tmp_path):
    with claimed(tmp_path) as local:
        local.write(STANDALONE.format(name=local.name, port=local.ports[0]))
        deploy = command(local, "sh", "-c", 'ulimit -Sn 8 && exec "$0" deploy .', SHARDWRIGHT)
        assert deploy.code == 0, deploy
