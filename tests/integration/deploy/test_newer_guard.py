"""A pipeline still has this shardwright, while another one has deployed with a later version."""

from __future__ import annotations

import re
import subprocess

import pytest
from scripts.releasing import version
from tests.kit.projects.environments import client
from tests.kit.projects.local_cluster import STANDALONE, claimed

pytestmark = pytest.mark.engine


def test_a_newer_guard_and_its_service_stay_until_the_user_goes_back(tmp_path):
    with claimed(tmp_path) as local:
        spec = STANDALONE.format(name=local.name, port=local.ports[0])
        local.write(spec)
        assert local.run().code == 0
        (guard,) = local.base.rglob("shardwright-guard")
        (service,) = (path for path in guard.parent.iterdir() if path.is_file() and path != guard)
        ours = {path: path.read_text() for path in (guard, service)}
        assert f"# version: {version.checked(tag=None)}\n" in ours[guard]
        guard.write_text(re.sub("# version: .*", "new_value=1\n# version: 10.0.0", ours[guard]) + "# new code\n")
        service.write_text(ours[service] + "# new code\n")
        theirs = {path: path.read_text() for path in ours}

        local.write(spec + "settings: {timeout: 77}\n")
        done = local.run()
        assert done.code == 0, done
        assert {path: path.read_text() for path in ours} == theirs
        assert "guard-newer" in done.out + done.err
        assert client("127.0.0.1", local.ports[0]).config_get("timeout") == {"timeout": "77"}

        theirs[guard] = theirs[guard].replace("\nmodules=''", "\nmodules=yes")
        guard.write_text(theirs[guard])
        refused = local.shardwright("deploy", ".")
        assert refused.code == 4, refused
        assert {path: path.read_text() for path in ours} == theirs

        subprocess.run(re.search(r"sed -i .*guard", refused.out + refused.err)[0], shell=True, check=True)
        local.write(spec)
        assert local.run().code == 0
        assert {path: path.read_text() for path in ours} == ours
