"""What old and new pods get while their limit on memory changes."""

from dataclasses import replace
from pathlib import Path

import pytest

from shardwright.app.environment import Environment
from shardwright.errors import PlanError
from shardwright.platforms.kubernetes.manifests import server_files
from shardwright.platforms.kubernetes.memory_change import fitted_to_limits, refuse_outgrown
from shardwright.platforms.kubernetes.pending_files import PendingFiles
from shardwright.platforms.kubernetes.pods import PodState
from shardwright.server.load import ServerLoad
from shardwright.spec.load import loads

MIB = 2**20
LRU = ", maxmemory-policy: allkeys-lru"
POD = "cache-shard-1-0"
USED = [f"cache-shard-{n}-0" for n in (1, 2, 3)]


def spec_of(limit, maxmemory, more=""):
    limits = f"memory: {limit}Mi" if limit else ""
    settings = f"maxmemory: {maxmemory}" if maxmemory else ""
    text = f"""\
name: cache
platform: kubernetes
engine: valkey
kubernetes: {{image: "valkey/valkey:9.1", namespace: redis, resources: {{limits: {{{limits}}}}}}}
security: {{password: {{env: WORD}}}}
settings: {{{settings}}}
{more}
"""
    return loads(text, env={"WORD": "a-password-of-some-length"})[0]


def pod(limit, shard=1, **fields):
    return PodState(
        f"cache-shard-{shard}-0", "u", f"shard-{shard}", "n", True, False, "r", "i", memory=limit * MIB, **fields
    )


def files(spec, pending=None):
    processes = next(iter(Environment(Path("cluster.yml"), spec).mode.processes.values()))
    return server_files(spec, processes, "", pending)


def begun(old, new, *, live=(), **fields):
    pending = PendingFiles(files(spec_of(*old))["server.conf"], frozenset())
    return fitted_to_limits(pending, spec_of(*new), [pod(old[0], **fields)], live, USED)


def read_by(name, texts, setting="maxmemory"):
    lines = texts.get(f"{name}.conf", texts["server.conf"]).splitlines()
    return " ".join(line.partition(" ")[2] for line in lines if line.startswith(f"{setting} "))


@pytest.mark.parametrize(
    "moment",
    [{}, {"stopped": {POD}}, {"restarting": {POD}}, {"taken": None}],
    ids=["at first", "stopped", "about to be deleted", "after another restart"],
)
@pytest.mark.parametrize(
    ("old", "new", "setting", "value"),
    [
        ((128, "60%"), (256, "60%"), "maxmemory", str(76 * MIB)),
        ((128, "76mb"), (256, "153mb"), "maxmemory", "76mb"),
        ((128, "76mb"), (256, "100mb"), "maxmemory", "76mb"),
        ((128, "76mb"), (0, "153mb"), "maxmemory", "76mb"),
        ((128, "76mb"), (256, ""), "maxmemory", "76mb"),
        ((128, "76mb"), (256, "80mb"), "maxmemory", "80mb"),
        ((0, "76mb"), (256, "153mb"), "maxmemory", "153mb"),
        ((128, "76mb"), (256, "153mb" + LRU), "maxmemory-policy", ""),
        ((4096, "2000mb"), (8192, "4000mb"), "repl-backlog-size", "20mb"),
        ((1100, "1000mb"), (4096, "1000mb"), "client-output-buffer-limit", ""),
    ],
)
def test_an_old_pod_reads_only_what_fits_its_limit(old, new, setting, value, moment):
    assert read_by(POD, files(spec_of(*new), replace(begun(old, new), **moment)), setting) == value


@pytest.mark.parametrize(
    ("old", "found", "value"),
    [
        ("76mb", {"live": [76 * MIB, 90 * MIB]}, str(90 * MIB)),
        ("76mb", {"live": [0]}, "100mb"),
        ("76mb", {"reason": "OOMKilled"}, "100mb"),
        ("120mb", {}, "100mb"),
        ("", {}, "100mb"),
    ],
    ids=["raised by hand", "lifted by hand", "out of memory", "lower", "the first"],
)
def test_the_old_value_is_not_kept_where_that_would_harm(old, found, value):
    pending = replace(begun((128, old), (256, "100mb"), **found), taken=None)
    assert read_by(POD, files(spec_of(256, "100mb"), pending)) == value


@pytest.mark.parametrize("mode", ["cluster", "sentinel", "standalone"])
@pytest.mark.parametrize(("limit", "megabytes"), [(128, 76), (256, 153)])
def test_a_share_gives_the_servers_what_its_bytes_give_them(mode, limit, megabytes):
    """So a real test of one form is one of the other, too."""
    share = spec_of(limit, "60%", f"mode: {mode}")
    size = spec_of(limit, megabytes * MIB, f"mode: {mode}")
    assert files(share) == files(size)


def test_only_the_pods_of_a_new_shard_start_with_a_lower_maxmemory():
    new = (128, "76mb", "shards: 4")
    texts = files(spec_of(*new), begun((256, "153mb"), new))
    assert read_by("cache-shard-4-0", texts) == "76mb"
    assert read_by(POD, texts) == "153mb"


@pytest.mark.parametrize(
    ("new", "used", "absent", "words"),
    [
        (("60%" + LRU,), 153, (), ""),
        (("60%",), 100, (), ""),
        (("60%",), 153, (), "delete keys first"),
        (("",), 153, (), "delete keys first"),
        (("60%, maxmemory-policy: volatile-lru",), 153, (), "delete keys first"),
        (("60%", "shards: 8"), 153, ["cache-shard-4-0"], ""),
        (("60%" + LRU,), 153, ["cache-shard-1-1"], "maxmemory: 76mb"),
        (("60%" + LRU,), 76, ["cache-shard-1-1"], ""),
    ],
)
def test_a_lower_limit_is_refused_if_a_pod_could_not_start(new, used, absent, words):
    found = {pod(256, shard): ServerLoad({0: 1000}, expiring=10, memory=used * MIB) for shard in (1, 2, 3)}
    if not words:
        refuse_outgrown(spec_of(128, *new), found, absent)
        return
    with pytest.raises(PlanError) as refusal:
        refuse_outgrown(spec_of(128, *new), found, absent)
    assert words in refusal.value.hint
