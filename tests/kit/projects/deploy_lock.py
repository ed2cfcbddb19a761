"""Takes the lock of a cluster on this machine away from a run, as a broken connection would."""

from __future__ import annotations

import os
import signal
from contextlib import suppress
from pathlib import Path

from tests.kit.waiting import wait_for


def break_lock(cluster: str) -> None:
    """End the process that waits for the run's heartbeat. Returns when the lock is free."""

    def is_free() -> bool:
        holders = []
        for process in Path("/proc").glob("[0-9]*"):
            with suppress(OSError):
                if os.readlink(process / "fd" / "9").endswith(f"/shardwright-deploy-{cluster}.lock"):
                    holders.append(process)
                    if (process / "comm").read_text() == "dd\n":
                        os.kill(int(process.name), signal.SIGKILL)
        return not holders

    assert not is_free(), f"nobody holds the lock of {cluster}"
    wait_for(is_free, "the lock is free")
