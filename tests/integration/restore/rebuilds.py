"""Fill a local cluster, lose all its hosts, and watch its rebuild."""

from __future__ import annotations

import shutil
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry
from tests.kit.projects.ansible_runs import BIN
from tests.kit.projects.environments import CANARY, ROOT, client
from tests.kit.projects.local_cluster import Local
from tests.kit.projects.local_sentinels import Deployment
from tests.kit.repeating import repeating

KEYS = {f"key-{n}": f"value-{n}" for n in range(600)}
LIBRARY = """#!lua name=greetings
redis.register_function{function_name='greet', callback=function() return 'hello' end, flags={'no-writes'}}"""


@contextmanager
def clients_at_the_door(ports: list[int]) -> Iterator[list[tuple[int, int]]]:
    """Try to log in to every server all the time. Collects the port and the number of keys of each success."""
    entered: list[tuple[int, int]] = []
    clients = {port: redis.Redis("127.0.0.1", port, password=CANARY, retry=Retry(NoBackoff(), 0)) for port in ports}

    def knock() -> None:
        for port, one in clients.items():
            with suppress(redis.RedisError):
                entered.append((port, one.dbsize()))
            one.connection_pool.disconnect()  # the next attempt logs in again

    with repeating(knock, pause=0.05, limit=10):
        yield entered


def fill_in(local: Local) -> None:
    with redis.RedisCluster("127.0.0.1", local.ports[0], password=CANARY) as cluster:
        for key, value in KEYS.items():
            cluster.set(key, value)
    for port in local.ports:
        if client("127.0.0.1", port).info("replication")["role"] == "master":
            client("127.0.0.1", port).function_load(LIBRARY)


def lose_all_hosts(local: Local | Deployment) -> None:
    local.end()
    shutil.rmtree(local.base)


def killed_pyinfra(
    local: Local, number: str, moment: str, victim: str, words: list[str]
) -> subprocess.CompletedProcess[str]:
    """See `tests.kit.backups.killed_backup`."""
    line = [sys.executable, "-m", "tests.kit.backups.killed_backup", number, moment, victim, "pyinfra", *words]
    environ = {**local.environ(), "PYTHONPATH": str(ROOT)}
    done = subprocess.run(line, cwd=local.directory, env=environ, input="", capture_output=True, text=True, check=False)
    print(done.returncode, done.stdout.partition("\n")[0], flush=True)
    return done


def play(made: Deployment, role: str, variable: str) -> None:
    """Run a role of the collection."""
    words = [str(BIN / "ansible"), "localhost", "-m", "include_role", "-a", f"name=shardwright.deploy.{role}"]
    words += ["-e", f"shardwright_spec={made.directory}/cluster.yml {variable}={made.directory}/sets"]
    environ = {**made.environ(), "ANSIBLE_COLLECTIONS_PATH": str(ROOT), "LC_ALL": "C.UTF-8"}
    done = subprocess.run(words, cwd=made.directory, env=environ, input="", capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
