"""`Sentinel`: the process and its commands. It watches at most one primary, and has no TILT."""

from __future__ import annotations

from collections.abc import Mapping

from tests.kit.fake_cluster.settings import lines_of
from tests.kit.fake_sentinels.member import Member
from tests.kit.fake_sentinels.process import Connection, Process, Words
from tests.kit.fake_sentinels.watch import Watch

from shardwright.model.wire import ReplyError

_NEED_A_WATCH = frozenset({"MASTER", "REPLICAS", "SENTINELS", "CKQUORUM", "SET", "REMOVE", "FAILOVER"})


class Sentinel(Process):
    """Its ID, epochs, options and addresses outlast the process. As under the guard, both logins come from its file."""

    PERIOD = 0.2
    id, epoch = "", 0
    watch: Watch | None = None

    def load(self, text: str) -> None:
        self.id = self.id or self.run_id
        self.settings = {
            name: lines_of(text).get(f"sentinel {name}", "") for name in ("sentinel-user", "sentinel-pass")
        }
        if watch := self.watch:
            watch.configure({"auth-user": self.settings["sentinel-user"], "auth-pass": self.settings["sentinel-pass"]})
            watch.begin(watch.named, [server.at for server in watch.servers])
            watch.peers = {at: Member(watch, "sentinel", at, peer.run_id) for at, peer in watch.peers.items()}

    def tick(self) -> None:
        if self.watch:
            self.watch.tick()

    def kill(self) -> None:
        super().kill()
        self._disconnect()

    def forget_everything(self) -> None:
        self.id, self.epoch, self.watch = "", 0, None

    def _disconnect(self, kinds: Words = ("master", "slave", "sentinel")) -> None:
        for member in self.watch.members if self.watch else ():
            if member.kind in kinds:
                member.disconnect()

    def connect(self, member: Member) -> Connection:
        if member.kind == "sentinel":
            login = self.settings["sentinel-user"], self.settings["sentinel-pass"]
        else:
            login = self.watch.options.get("auth-user", ""), self.watch.options.get("auth-pass", "")
        return self.network.connect(member.at, self.identity, *login)

    def execute(self, client: Connection, words: Words) -> object:
        if self.watch is None and client.logged_in and words[0] == "SENTINEL" and words[1] in _NEED_A_WATCH:
            return ReplyError("ERR No such master with that name")
        return super().execute(client, words)

    def do_publish(self, _client: Connection, _channel: str, greeting: str) -> object:
        if self.watch:
            self.watch.hear(greeting)
        return 1

    def do_sentinel_monitor(self, _client: Connection, name: str, host: str, port: str, quorum: str) -> object:
        if self.watch:
            return ReplyError("ERR Duplicate master name.")
        self.watch = Watch(self, name, (host, int(port)), quorum)
        return "OK"

    def do_sentinel_remove(self, _client: Connection, _name: str) -> object:
        self._disconnect()
        self.watch = None
        return "OK"

    def do_sentinel_reset(self, _client: Connection, _name: str) -> object:
        self._disconnect()
        self.watch.begin(self.watch.primary.at, ())
        self.watch.peers = {}
        return 1

    def do_sentinel_set(self, _client: Connection, _name: str, *words: str) -> object:
        self.watch.configure(dict(zip(words[::2], words[1::2], strict=True)))
        if "auth-pass" in words:
            self._disconnect(("master", "slave"))
        return "OK"

    def do_sentinel_config(self, _client: Connection, verb: str, name: str, value: str = "") -> object:
        if verb == "GET":
            return _flat(self.settings)
        self.settings[name] = value
        self._disconnect(("sentinel",))
        return "OK"

    def do_sentinel_flushconfig(self, _client: Connection) -> object:
        return "OK"

    def do_sentinel_failover(self, _client: Connection, _name: str) -> object:
        if self.watch.failover:
            return ReplyError("INPROG Failover already in progress")
        if not self.watch.best_replica():
            return ReplyError("NOGOODSLAVE No suitable replica to promote")
        self.watch.start_failover(forced=True)
        return "OK"

    def do_sentinel_is_master_down_by_addr(self, _client: Connection, *words: str) -> object:
        watch, (host, port, epoch, candidate) = self.watch, words
        if watch is None or watch.primary.at != (host, int(port)):
            return [0, "*", 0]
        if candidate == "*":
            return [int(watch.primary.is_down), "*", 0]
        watch.vote_for(candidate, int(epoch))
        return [int(watch.primary.is_down), *watch.vote]

    def do_sentinel_get_master_addr_by_name(self, _client: Connection, _name: str) -> object:
        return [*map(str, self.watch.named)] if self.watch else None

    def do_sentinel_master(self, _client: Connection, _name: str) -> object:
        watch = self.watch
        fields = watch.primary.fields()
        fields["flags"] += ",o_down" * watch.is_down + ",failover_in_progress" * bool(watch.failover)
        options = {name: value for name, value in watch.options.items() if not name.startswith("auth-")}
        return _flat({**fields, **options, "config-epoch": watch.epoch, "num-slaves": len(watch.replicas)})

    def do_sentinel_replicas(self, _client: Connection, _name: str) -> object:
        return [_flat(replica.fields()) for replica in self.watch.replicas.values() if not replica.is_hidden]

    def do_sentinel_sentinels(self, _client: Connection, _name: str) -> object:
        return [_flat(peer.fields()) for peer in self.watch.peers.values()]

    def do_sentinel_ckquorum(self, _client: Connection, _name: str) -> object:
        usable = 1 + sum(not peer.is_down for peer in self.watch.peers.values())
        text = f"{usable} usable Sentinels."
        return f"OK {text}" if usable >= self.watch.majority else ReplyError(f"NOQUORUM {text}")

    def info_sentinel(self) -> Mapping[str, object]:
        watched = {"master0": f"name={self.watch.name},status=ok"} if self.watch else {}
        return {"sentinel_masters": len(watched), "sentinel_tilt": 0, **watched}


def _flat(fields: Mapping[str, object]) -> list[str]:
    return [str(word) for pair in fields.items() for word in pair]
