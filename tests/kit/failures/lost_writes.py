"""`Record`: what a client of a cut-off primary was told, and so what a shard must serve once the hint was followed."""

from __future__ import annotations

import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import redis
from tests.kit.waiting import wait_for

DAY = 86_400


def unlink(replica: redis.Redis) -> str:
    """Keep a replica from its primary. Returns the password that ends that."""
    password = replica.config_get("masterauth")["masterauth"]
    replica.config_set("masterauth", "wrong")
    replica.client_kill_filter(_type="master")
    return password


def await_watcher(data: Path) -> None:
    """Wait until the guard has looked during the cut. After a shorter cut, earlier writes may count as lost, too."""
    mark, began = data / ".shardwright-cut-off/alone", time.time()

    # The mark may be left from the replica's first sync. Each look renews it.
    def is_renewed() -> bool:
        with suppress(FileNotFoundError):
            return mark.stat().st_mtime > began
        return False

    wait_for(is_renewed, "the guard misses the replica")


def await_demotion(primary: redis.Redis) -> None:
    def follows() -> bool:
        with suppress(redis.ConnectionError):  # a Sentinel closes all connections of the server that it demotes
            return primary.info().get("master_link_status") == "up"
        return False

    wait_for(follows, "the old primary follows the new one", limit=180)


class Record:
    """All keys share the slot of `tag`. Each step gets a client that decodes its replies."""

    def __init__(self, tag: str) -> None:
        self.tag, self.late = tag, []
        self.values: dict[str, str | None] = {}

    def key(self, name: str) -> str:
        return f"{{{self.tag}}}{name}"

    def set(self, client: redis.Redis, name: str, value: str, **options: int) -> None:
        assert client.set(self.key(name), value, **options)
        self.values[self.key(name)] = value

    def before_the_cut(self, primary: redis.Redis) -> None:
        # The stream to a replica has pings, too. So the import may count some writes from before the cut.
        for name in ("deleted since", "changed since", "changed in the cut"):
            self.set(primary, name, "early")
        self.set(primary, "padding", "x" * 100_000)
        assert primary.wait(1, 30_000) >= 1

    def during_the_cut(self, primary: redis.Redis, writes: int = 200, pause: float = 0.0) -> None:
        """Write new keys, until the primary refuses or there are enough."""
        assert primary.set(self.key("changed in the cut"), "late")  # the hint overwrites nothing
        self.set(primary, "expires", "late", ex=DAY)
        for number in range(writes):
            try:
                self.set(primary, f"late-{number}", "late")
            except redis.ResponseError:
                return
            self.late.append(f"late-{number}")
            time.sleep(pause)

    def after_the_failover(self, client: redis.Redis) -> None:
        assert not client.exists(*map(self.key, self.late))
        assert client.delete(self.key("deleted since"))
        self.values[self.key("deleted since")] = None
        for name in ("changed since", "new since", self.late[0]):
            self.set(client, name, "since")

    @contextmanager
    def racing(self, client: redis.Redis) -> Iterator[None]:
        """Meanwhile, write each second lost key once. The first lost key that comes back starts the rest at once."""
        over, names = threading.Event(), self.late[2::2]

        def write() -> None:
            for name in names:
                self.set(client, name, "meanwhile")
                if not client.exists(self.key(self.late[1])):
                    over.wait(10 / len(names))

        writer = threading.Thread(target=write)
        writer.start()
        try:
            yield
        finally:
            over.set()
            writer.join()
        assert {self.values[self.key(name)] for name in names} == {"meanwhile"}

    def assert_served(self, client: redis.Redis) -> None:
        assert dict(zip(self.values, client.mget([*self.values]), strict=True)) == self.values
        assert DAY - 3600 < client.ttl(self.key("expires")) < DAY
