"""Measures how long Helm takes to bring back a removed cluster from its backup.

    sudo .venv/bin/python -m benchmarks.kubernetes.restoring [--keys 1000000] [--peer CHECKOUT] [--keep]

A job of the chart makes the backup. The peer restores it too, with its own chart and image. A script on the servers sums
the hashes of all keys, values and TTLs, before and after.
"""

from __future__ import annotations

import argparse
import os
import re
import tempfile
import time
from contextlib import suppress
from datetime import datetime
from pathlib import Path

import redis
from benchmarks.common import BenchmarkError, load, save, table, write_section
from benchmarks.keys import fill_mixed
from tests.kit.kubernetes import cluster_for_tests
from tests.kit.lab.cgroups import CGROUPS, is_version_2
from tests.kit.pods.deployment import Pods, import_engine, pods_of
from tests.kit.pods.helm import HELM, Release
from tests.kit.pods.helm_backups import CLAIM, await_status, count_keys, daily, remove_with_data, write_spec
from tests.kit.pods.tool_image import import_tool

LATER = 12 * 60
LIMIT = 600
DEFAULTS = (('settings: {cluster-node-timeout: "5000"}\n', ""), ('persistence: {aof: false, save: ["3600 1"]}\n', ""))
_SUM_OF_PAGE = """#!lua flags=allow-cross-slot-keys,no-writes
local page, sum = redis.call('SCAN', ARGV[1], 'COUNT', 10000), 0
for _, key in ipairs(page[2]) do
    local value = redis.pcall('GET', key)
    if type(value) == 'table' then value = table.concat(redis.call('HMGET', key, 'a', 'b', 'c')) end
    sum = sum + tonumber(redis.sha1hex(key .. value .. redis.call('EXPIRETIME', key)):sub(1, 8), 16)
end
return {page[1], sum}
"""


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--keys", type=int, default=1_000_000, help="keys of 100 bytes (default 1000000)")
    parser.add_argument("--peer", type=Path, help="another checkout of shardwright, with its .venv")
    parser.add_argument("--keep", action="store_true", help="write results and the page")
    options = parser.parse_args()
    if HELM is None:
        raise BenchmarkError("there is no helm in PATH")
    with cluster_for_tests() as cluster, tempfile.TemporaryDirectory() as name:
        if cluster.lab is None:
            raise BenchmarkError("the image can't be given to the nodes of a cluster that somebody else runs")
        lab, directory = cluster.lab, Path(name)
        with pods_of(lab, directory, import_engine(lab, directory), "restoring") as pods:
            own = Release(pods, import_tool(lab, directory))
            releases = {"shardwright": own, **(peer_release(pods, options.peer.resolve()) if options.peer else {})}
            empty, digest = back_up(own, options.keys)
            figures = {label: restore(release, digest) for label, release in releases.items()}
    rows = []
    for row in figures["shardwright"]:
        values = [column[row] for column in figures.values()]
        rows.append([row, *(f"{value:.1f}" if isinstance(value, float) else f"{value:,}" for value in values)])
    text = f"Without data, `helm install --wait` took {empty:.1f} s.\n\n{table(['', *figures], rows)}"
    print(text)
    if options.keep:
        save("restoring", {"without data": empty, "figures": figures})
        write_section("restoring", text)


def peer_release(pods: Pods, checkout: Path) -> dict[str, Release]:
    """The release with the chart and the image of another checkout."""
    release = Release(pods, import_tool(pods.lab, pods.directory, program=checkout / ".venv/bin/shardwright"))
    release.chart = str(checkout / "charts/shardwright")
    return {"peer": release}


def back_up(release: Release, keys: int) -> tuple[float, int]:
    """Install, fill and back up. Returns the seconds of the installation, and the digest of the data."""
    pods, began = release.pods, time.monotonic()
    write_spec(pods, daily(LATER), *DEFAULTS, replicas=1)
    release.run("install", LIMIT, backups=CLAIM)
    seconds = time.monotonic() - began
    fill_mixed(primaries(pods), keys)
    digest = digest_of(pods)
    pods.kubectl("create", "job", "backup-now", "--from=cronjob/cache-backups")
    await_status(release, "backup", "a restore of cache-", LIMIT)
    return seconds, digest


def restore(release: Release, digest: int) -> dict[str, float]:
    pods = release.pods
    remove_with_data(release)
    pods.kubectl("wait", "pvc", "--selector=shardwright/shard", "--for=delete", "--timeout=55s")
    began, cpu_before, job_cpu, job_memory = time.monotonic(), cpu_of_pods(pods), 0.0, 0.0
    values = {"backups": CLAIM, "restore": {"from": "/backups"}}
    helm = release.start_with_values("install", "--wait", f"--timeout={LIMIT}s", **values)
    job = None
    while helm.poll() is None:
        time.sleep(0.25 if job else 1)  # the pause between two samples
        job = job or job_process(pods)
        cpu, memory = use_of(job) if job else (0.0, 0.0)
        job_cpu, job_memory = max(job_cpu, cpu), max(job_memory, memory)
    seconds, cpu, busy = time.monotonic() - began, cpu_of_pods(pods) - cpu_before, load()
    release.finish(helm)
    print(pods.kubectl("logs", "job/cache-restore"), flush=True)
    if digest_of(pods) != digest:
        raise BenchmarkError("the restored data differs")
    return {
        "keys restored": count_keys(pods),
        "helm install --wait, s": seconds,
        "of that, the job of the restore, s": job_seconds(pods),
        "CPU of all pods, s": cpu,
        "of that, the job, s": job_cpu,
        "peak memory of the job, MB": job_memory,
        "load of the machine at the end": busy,
    }


def primaries(pods: Pods) -> list[redis.Redis]:
    servers = pods.clients()
    for server in servers:
        server.get_connection_kwargs()["socket_timeout"] = LIMIT
    return [server for server in servers if server.role()[0] == b"master"]


def digest_of(pods: Pods) -> int:
    total = 0
    for server in primaries(pods):
        cursor = None
        while cursor != b"0":
            cursor, page = server.eval(_SUM_OF_PAGE, 0, cursor or 0)
            total += page
    return total


def cpu_of_pods(pods: Pods) -> float:
    """The CPU seconds of all pods of the lab so far."""
    groups = [node.cgroup for node in pods.lab.nodes]
    if is_version_2():
        return sum(int((CGROUPS / group / "cpu.stat").read_text().split()[1]) for group in groups) / 1e6
    return sum(int((CGROUPS / "cpuacct" / group / "cpuacct.usage").read_text()) for group in groups) / 1e9


def job_process(pods: Pods) -> Path | None:
    """The directory in /proc of the restore, once it runs."""
    for process in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):
            if b"restore\0/etc/shardwright" not in (process / "cmdline").read_bytes():
                continue
            if any(f"/{node.cgroup}/" in (process / "cgroup").read_text() for node in pods.lab.nodes):
                return process
    return None


def use_of(job: Path) -> tuple[float, float]:
    """CPU seconds so far, and MB of anonymous memory, of all processes in the container of this one."""
    ticks, kilobytes = 0, 0
    with suppress(OSError):  # it has ended
        for process in (job / "root/proc").glob("[0-9]*"):
            ticks += sum(map(int, (process / "stat").read_text().rpartition(")")[2].split()[11:15]))
            kilobytes += sum(map(int, re.findall(r"RssAnon:\s+(\d+)", (process / "status").read_text())))
    return ticks / os.sysconf("SC_CLK_TCK"), kilobytes * 1024 / 1e6


def job_seconds(pods: Pods) -> float:
    """From the start of the Job to its end, by the API server's account."""
    pods.kubectl("wait", "job/cache-restore", "--for=condition=Complete", "--timeout=55s")
    path = "--output=jsonpath={.status.startTime} {.status.completionTime}"
    start, end = map(datetime.fromisoformat, pods.kubectl("get", "job/cache-restore", path).split())
    return (end - start).total_seconds()


if __name__ == "__main__":
    main()
