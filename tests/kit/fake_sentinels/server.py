"""`Server`: a primary or replica without slots. It has strings, settings, a pause of writes, and two data files."""

from __future__ import annotations

from collections.abc import Mapping
from hashlib import sha1

from tests.kit.fake_cluster import settings, tls
from tests.kit.fake_cluster.data_files import DataFiles
from tests.kit.fake_cluster.replies import NO_REPLICAS, PENDING
from tests.kit.fake_sentinels.process import Address, Connection, Process
from tests.kit.fake_sentinels.replication import Replication

from shardwright.model.wire import ReplyError


class Server(Process, DataFiles):
    """These outlast the process: its data files, and the primary and settings that CONFIG REWRITE has saved."""

    PERIOD = 1.0
    saved_primary: Address | None = None
    saved_settings: Mapping[str, str] | None = None

    def load(self, text: str) -> None:
        self.settings = dict(settings.settings_in(text, self.product, self.version))
        self.keys = self.saved_keys(self.settings)
        self.paused_until, self.rewrites = 0.0, 0
        self.replication = Replication(self, self.saved_primary)
        self.append()

    def tick(self) -> None:
        self.replication.tick()

    def kill(self) -> None:
        super().kill()
        self.replication.close()

    def stop(self) -> None:
        self.replication.send()
        self.save_on_exit()
        self.kill()

    def forget_everything(self) -> None:
        self.snapshot = self.aof = self.saved_primary = self.saved_settings = None

    @property
    def is_paused(self) -> bool:
        return self.clock.now() < self.paused_until

    def do_get(self, _client: Connection, key: str) -> object:
        return self.keys.get(key)

    def do_substr(self, _client: Connection, key: str, *_range: str) -> object:
        return self.keys.get(key, "")

    def do_set(self, _client: Connection, key: str, value: str, *_expiry: str) -> object:
        return self._write({**self.keys, key: value}) or "OK"

    def do_del(self, _client: Connection, key: str) -> object:
        count = int(key in self.keys)
        return self._write({name: value for name, value in self.keys.items() if name != key}) or count

    do_unlink = do_del

    def _write(self, keys: dict[str, str]) -> object:
        """Returns what keeps the write from happening. Errors come even during a pause."""
        if self.replication.primary:
            return ReplyError("READONLY You can't write against a read only replica.")
        if len(self.replication.online) < int(self.settings["min-replicas-to-write"]):
            return NO_REPLICAS
        if self.is_paused:
            return PENDING
        self.keys = keys
        self.note_write()
        self.append()
        self.replication.advance()
        return None

    def do_wait(self, _client: Connection, *_limits: str) -> object:
        return sum(not replica.server.is_paused for replica in self.replication.online)

    def do_dbsize(self, _client: Connection) -> object:
        return len(self.keys)

    def do_scan(self, _client: Connection, *_options: str) -> object:
        return ["0", [*self.keys]]

    def do_eval_ro(self, _client: Connection, _script: str, _keys: str, task: str, *words: str) -> object:
        """The scripts that compare replicas."""
        if task == "scan":
            return ["0", None, words[0].join(self.keys) or None, 0]
        values = (self.keys.get(key) for key in words)
        return "\n".join(f"string -1 {len(v)} {sha1(v.encode()).hexdigest()}" if v else "none" for v in values)

    def do_select(self, _client: Connection, *_words: str) -> object:
        return "OK"

    do_readonly = do_config_resetstat = do_client_no_touch = do_select

    def do_time(self, _client: Connection) -> object:
        return [str(int(part)) for part in divmod(self.clock.now() * 1e6, 1e6)]

    def do_module(self, _client: Connection, *_list: str) -> object:
        return []

    do_function = do_module

    def do_command(self, _client: Connection, _info: str, *names: str) -> object:
        return [[name.lower()] for name in names]

    def do_multi(self, client: Connection) -> object:
        client.transaction = []
        return "OK"

    def do_exec(self, client: Connection) -> object:
        commands, client.transaction = client.transaction, None
        return [self.execute(client, words) for words in commands]

    def do_subscribe(self, client: Connection, channel: str) -> object:
        """There is only one channel."""
        client.is_subscribed = True
        return ["subscribe", channel, 1]

    def do_publish(self, _client: Connection, _channel: str, message: str) -> object:
        if self.is_paused:
            return PENDING
        if not self.replication.primary:
            self.replication.advance()
        listeners = [one for one in self.connections if one.is_subscribed]
        for listener in listeners:
            listener.subscriber(message)
        return len(listeners)

    def do_pubsub(self, _client: Connection, _numsub: str, channel: str) -> object:
        return [channel, sum(one.is_subscribed for one in self.connections)]

    def do_client_pause(self, _client: Connection, milliseconds: str, _write: str) -> object:
        self.paused_until = max(self.paused_until, self.clock.now() + int(milliseconds) / 1000)
        self.later(int(milliseconds) / 1000, self._resume)
        return "OK"

    def do_client_unpause(self, _client: Connection) -> object:
        self.paused_until = 0.0
        self.later(0, self._resume)
        return "OK"

    def _resume(self) -> None:
        if not self.is_paused:
            for connection in [*self.connections]:
                connection.resume()

    def do_replicaof(self, _client: Connection, host: str, port: str) -> object:
        self.replication.follow(None if host == "NO" else (host, int(port)))
        return "OK"

    do_slaveof = do_replicaof

    def do_role(self, _client: Connection) -> object:
        return ["slave" if self.replication.primary else "master"]

    def do_config_get(self, _client: Connection, *names: str) -> object:
        reply = []
        for name in names:
            if (value := self.settings.get(settings.canonical(name))) is not None:
                reply += (name, value)
        return reply

    def do_config_set(self, _client: Connection, *words: str) -> object:
        values = dict(zip(map(settings.canonical, words[::2]), words[1::2], strict=True))
        for name, value in values.items():
            if refusal := settings.refusal(name, value, self.settings, self.product, self.version):
                return ReplyError(refusal)
        for name, value in values.items():
            if name == "requirepass" and value != self.settings[name]:
                self.users["default"].require(value)
            self.settings[name] = settings.shown(name, value)
        if values.keys() & {*tls.FILES, "tls-auth-clients"}:
            self.load_certificates(self.settings)
        self.append()
        return "OK"

    def do_config_rewrite(self, _client: Connection) -> object:
        self.saved_primary, self.saved_settings = self.replication.primary, dict(self.settings)
        return "OK"

    def do_bgsave(self, _client: Connection, *_schedule: str) -> object:
        return self.save()

    def do_bgrewriteaof(self, _client: Connection) -> object:
        return self.rewrite()

    def info_memory(self) -> Mapping[str, object]:
        return {"used_memory": 2_000_000, "maxmemory": self.settings["maxmemory"]}

    def info_stats(self) -> Mapping[str, object]:
        return {"total_net_repl_input_bytes": int(self.replication.has_copied)}

    def info_replication(self) -> Mapping[str, object]:
        return self.replication.info()

    def info_keyspace(self) -> Mapping[str, object]:
        return {"db0": f"keys={len(self.keys)},expires=0,avg_ttl=0"} if self.keys else {}
