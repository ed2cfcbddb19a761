"""What a reviewer gets of one edit on real servers: the list of changes, the files' differences, and the summaries."""

import json
import re

import pytest
import redis
from tests.kit.projects.environments import CANARY
from tests.kit.projects.local_cluster import STANDALONE, claimed

pytestmark = pytest.mark.engine

CHANGE = re.compile(r"(?m)^ *~ settings\.maxmemory +96mb -> 128mb +at once$")
CLOSED = "security: {password: {env: SHARDWRIGHT_PASSWORD}}\n"


def write(local, more):
    local.write(STANDALONE.format(name=local.name, port=local.ports[0]).replace(CLOSED, "") + more)


@pytest.mark.long
def test_an_edit_is_shown_with_the_running_value_in_every_form(tmp_path):
    with claimed(tmp_path) as local:
        write(local, "settings: {maxmemory: 64mb}")
        assert local.shardwright("deploy", ".").code == 0
        with redis.Redis("127.0.0.1", local.ports[0]) as server:
            server.config_set("maxmemory", "96mb")
        write(local, "settings: {maxmemory: 128mb}")

        plan = local.shardwright("plan", ".", "--diff")
        assert CHANGE.search(plan.out), plan
        assert "\n-maxmemory 64mb\n+maxmemory 128mb\n" in plan.out
        assert CHANGE.search((tmp_path / f"reports/{local.name}-plan.md").read_text())

        done = local.run("cluster", "--diff")
        assert done.code == 0, done
        assert done.out.count("\n-maxmemory 64mb\n+maxmemory 128mb\n") == 1
        assert CHANGE.search(done.out)
        assert CHANGE.search((tmp_path / "reports/latest.md").read_text())
        assert "96mb -&gt; 128mb" in (tmp_path / "reports/latest.html").read_text()
        first, *_ = json.loads((tmp_path / "reports/latest.json").read_text())["run"]["changes"]
        assert (first["name"], first["old"], first["new"]) == ("settings.maxmemory", "96mb", "128mb")
        with redis.Redis("127.0.0.1", local.ports[0]) as server:
            assert server.config_get("maxmemory") == {"maxmemory": str(128 * 2**20)}


@pytest.mark.long
def test_a_file_with_a_secret_stays_hidden_and_each_front_end_has_the_steps(tmp_path):
    with claimed(tmp_path) as local:
        write(local, CLOSED + "settings: {maxmemory: 96mb}")
        assert local.shardwright("deploy", ".").code == 0
        write(local, CLOSED + "settings: {maxmemory: 128mb}")
        step = f"set maxmemory 128mb on here:{local.ports[0]}"

        short = local.run("cluster", "--dry", "--diff")
        assert CHANGE.search(short.out), short
        assert f"Not shown, because of secrets: here:{local.base}/config/" in short.out
        assert "+maxmemory" not in short.out
        assert step not in short.out
        verbose = local.run("cluster", "--dry", "-v")
        assert step in verbose.out, verbose
        full = local.shardwright("deploy", ".", "--dry", "--full", "--diff")
        assert step in full.out, full
        assert "Not shown, because of secrets: " in full.out
        for result in (short, verbose, full):
            assert CANARY not in result.out + result.err

        # The new file has no secret, but the deployed one has.
        write(local, "settings: {maxmemory: 128mb}")
        opened = local.shardwright("plan", ".", "--diff")
        assert "requirepass" not in opened.out + opened.err
        assert not re.search("#[0-9a-f]{64}", opened.out + opened.err)


@pytest.mark.long
def test_a_preview_that_can_not_write_its_summary_only_warns(tmp_path):
    with claimed(tmp_path) as local:
        write(local, "")
        (tmp_path / "reports").write_text("a file in its way")
        plan = local.shardwright("plan", ".")
    assert plan.code == 0, plan
    assert "the summary was not written" in plan.err
    assert "the deploy starts 1 server" in plan.out
