"""What a bad day does to the data directories of servers on this machine."""

from __future__ import annotations

import shutil
from pathlib import Path

import redis
from tests.kit.projects.environments import client
from tests.kit.waiting import wait_for


def at(port: int) -> redis.Redis:
    return client("127.0.0.1", port)


def data_of(made, port: int) -> Path:
    return made.base / f"data/{made.name}/{port}"


def delete_files(made, port: int) -> None:
    shutil.rmtree(data_of(made, port) / "appendonlydir", ignore_errors=True)
    (data_of(made, port) / "dump.rdb").unlink(missing_ok=True)


def reinstall(made, port: int) -> None:
    """Delete all that a new system would not have of a stopped server."""
    shutil.rmtree(data_of(made, port))
    for file in (made.base / f"config/{made.name}").glob(f"{port}.*"):
        file.unlink()


def take_snapshot(made, port: int) -> None:
    """Copy the data directory with its times, as a snapshot of a virtual machine does."""
    shutil.copytree(data_of(made, port), made.base.parent / f"snapshot-{port}")


def put_snapshot_back(made, port: int) -> None:
    shutil.rmtree(data_of(made, port))
    shutil.copytree(made.base.parent / f"snapshot-{port}", data_of(made, port))


def damage(made, port: int) -> None:
    """Overwrite some bytes in the middle of each data file. As with a failing disk, their times stay."""
    data = data_of(made, port)
    for file in (*data.glob("appendonlydir/*.incr.aof"), *data.glob("dump.rdb")):
        times = data.parent / "times"
        times.touch()
        shutil.copystat(file, times)
        with file.open("r+b") as opened:
            content = opened.read()
            opened.seek(max(content.find(b"\r\n*", len(content) // 2), len(content) // 2))
            opened.write(b"?" * 200)
        shutil.copystat(times, file)
        times.unlink()


def await_disks(ports: list[int]) -> None:
    """Wait until each replica has all writes, and each server has them in its append-only file."""
    for port in (port for port in ports if at(port).info()["role"] == "master"):
        _await_disks_of_shard(port)


def _await_disks_of_shard(port: int) -> None:
    with at(port).client() as primary:
        primary.function_flush()  # WAITAOF covers only what its own connection has written, and all before that
        replicas = primary.info()["connected_slaves"]
        wait_for(lambda: primary.waitaof(1, replicas, 1000) == [1, replicas], f"the shard of {port} has synced")


def kill_all(made) -> None:
    """Kill all servers at once. They lose nothing that they have written: for that, see `power.py`."""
    pids = [file.read_text().strip() for file in made.base.glob("run/*/*/server.pid")]
    made.end()
    wait_for(lambda: not any(Path("/proc", pid, "cwd").exists() for pid in pids), "all have ended")
