"""A primary is replaced while a client writes to it. The next run says so, and its hint brings these keys back.

The client's own record judges. `tests/integration/data_safety/test_cut_off_hint_*.py` do the same on hosts and in pods.
"""

from __future__ import annotations

import re
import subprocess
from pathlib import Path

import pytest
import redis
from tests.kit.failures.lost_writes import Record, await_demotion, await_watcher, unlink
from tests.kit.hints.advice import advised
from tests.kit.hints.typed_lines import succeeds
from tests.kit.loopback.servers import bundled_binary
from tests.kit.projects.environments import CANARY, ROOT
from tests.kit.projects.local_cluster import claimed
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.engine, pytest.mark.timeout(600)]


def at(port: int) -> redis.Redis:
    return redis.Redis("127.0.0.1", port, password=CANARY, decode_responses=True, socket_timeout=60)


def read_as_the_manual_says(files: Path, key: str) -> str:
    section = (ROOT / "docs/recover/crash.md").read_text().partition("### Read the values in a set")[2]
    script = "\n".join(re.findall(r"(?m)^    (.*)", section.partition("\n#")[0]))
    script = re.sub(r"/var/lib/\S+Z", str(files), script).replace("GET KEY", f"GET '{key}'")
    script = script.replace("redis-server", str(bundled_binary()))
    done = subprocess.run(["sh", "-ec", script], capture_output=True, text=True, timeout=120, check=True)
    return done.stdout.strip()


@pytest.mark.long
def test_the_hint_adds_the_lost_keys_and_undoes_nothing(tmp_path: Path) -> None:
    with claimed(tmp_path) as local:
        local.write(local.spec("persistence: {aof: true}\nsettings: {repl-diskless-sync-delay: 0}"))
        succeeds("shardwright deploy .", local)
        with redis.RedisCluster("127.0.0.1", local.ports[0], password=CANARY) as cluster:
            port = cluster.get_node_from_key("a").port
        old, record = at(port), Record("a")
        record.before_the_cut(old)
        new = at(old.info()["slave0"]["port"])
        password = unlink(new)
        record.during_the_cut(old)
        await_watcher(data := local.base / f"data/{local.name}/{port}")
        new.execute_command("CLUSTER FAILOVER TAKEOVER")
        new.config_set("masterauth", password)
        await_demotion(old)
        record.after_the_failover(new)
        wait_for(lambda: [*data.glob("aside/*/replaced")], "the guard has kept the files")

        line = advised("newer-files-aside", succeeds("shardwright deploy .", local), "shardwright import")
        assert "other values: 2 keys" in succeeds(f"{line} --dry", local)
        with record.racing(new):
            printed = succeeds(line, local)
        record.assert_served(new)
        assert "changed in the cut" in printed
        (files,) = data.glob("aside/*")
        assert read_as_the_manual_says(files, record.key("changed in the cut")) == "late"
        assert "/aside/" not in succeeds("shardwright verify .", local)
