"""A deploy under pyinfra takes its data from restic, on a real S3 server. The address has two slashes in a row."""

from __future__ import annotations

import os
from pathlib import Path

import pytest
import redis
from tests.integration.restore.rebuilds import KEYS, fill_in, lose_all_hosts
from tests.kit.backups.commands import program
from tests.kit.backups.s3 import s3_server
from tests.kit.projects.environments import CANARY, Environment
from tests.kit.projects.local_cluster import claimed

pytestmark = [pytest.mark.engine, pytest.mark.long]


def test_a_lost_cluster_is_deployed_from_restic(
    tmp_path: Path, tmp_path_factory: pytest.TempPathFactory, monkeypatch: pytest.MonkeyPatch
) -> None:
    with s3_server(tmp_path_factory.mktemp("s3")) as url, claimed(tmp_path) as local:
        variables = {name: value for name, value in os.environ.items() if name.startswith(("AWS_", "RESTIC_"))}
        environ = Environment.environ
        monkeypatch.setattr(Environment, "environ", lambda self: environ(self) | variables)
        program("restic", "init", "-r", repository := f"s3:{url}/backups")
        local.write(local.spec("settings: {repl-diskless-sync-delay: 0}"))
        assert local.run().proved
        fill_in(local)
        saved = local.run("backup", "--data", f"to=restic:{repository}")
        assert (saved.code, "backed up 600 keys" in saved.out) == (0, True), saved
        lose_all_hosts(local)
        done = local.shardwright("deploy", ".", "--from-backup", f"restic:{repository}")
        assert done.proved, done
        with redis.RedisCluster("127.0.0.1", local.ports[0], password=CANARY) as cluster:
            assert {key: cluster.get(key) for key in KEYS} == {key: value.encode() for key, value in KEYS.items()}
