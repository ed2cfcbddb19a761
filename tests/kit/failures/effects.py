"""Shows a test each request of this process to a server, a host, the Kubernetes API or its disk.

A request is an effect unless it is known to be a read. So a new command counts without a change here.
The product is imported late, and only the part that is watched: pyinfra must patch the standard library first.
"""

from __future__ import annotations

import os
import sys
import time
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

PLAIN_READS = {
    *("INFO", "READONLY", "GET", "MEMORY", "DUMP", "DBSIZE", "MULTI", "EXEC", "SELECT", "SCAN", "EVAL_RO", "WATCH"),
    *("UNWATCH", "TIME", "TYPE", "WAIT", "PING", "ROLE", "AUTH", "EXISTS", "PTTL", "PEXPIRETIME", "COMMAND"),
    *("READWRITE", "ASKING", "RANDOMKEY", "PUBSUB", "SUBSTR", "LASTSAVE", "REPLCONF", "FT._LIST"),
}
READS = {
    "CLUSTER": {"MYID", "INFO", "LINKS", "NODES", "COUNTKEYSINSLOT", "GETKEYSINSLOT", "GETSLOTMIGRATIONS"},
    "SENTINEL": {"MASTER", "MASTERS", "REPLICAS", "SENTINELS", "MYID", "CKQUORUM", "GET-MASTER-ADDR-BY-NAME"},
    "CONFIG": {"GET"},
    "ACL": {"LIST", "LOG", "USERS", "GETUSER", "WHOAMI", "DRYRUN"},
    "MODULE": {"LIST"},
    "SCRIPT": {"EXISTS"},
    "FUNCTION": {"LIST", "DUMP", "STATS"},
    "CLIENT": {"NO-TOUCH", "LIST", "ID", "INFO"},
}
REFUSAL = "the test refuses this"


@dataclass(frozen=True)
class Request:
    """`effect` says what it changes, and is empty for a read. Each function returns or raises as the real call does."""

    peer: str
    effect: str
    send: Callable
    refuse: Callable
    time_out: Callable


def is_read(command):
    words = [str(word) for word in command[:3]]
    if words[0] in PLAIN_READS or words[1:] in (["MIGRATION", "STATUS"], ["CONFIG", "GET"]):
        return True
    return len(words) > 1 and words[1] in READS.get(words[0], ())


def watch_servers(handle):
    """Pass each pipeline to `handle`, as a `Request`."""
    from shardwright.adapters.command_stream import SECONDS, CommandStream
    from shardwright.adapters.resp import RespTransport
    from shardwright.model.wire import ReplyError, Silence

    ask, send = RespTransport._ask_one, CommandStream.send

    def watched_ask(transport, lane, batch, timeout):
        def refuse():
            return [ReplyError(f"ERR {REFUSAL}") for _ in batch]

        def time_out():
            time.sleep(timeout)
            return Silence(lane[0], "timed-out", f"no complete answer within {timeout:g} s")

        effect = ", ".join(dict.fromkeys(_name(command) for command in batch if not is_read(command)))
        return handle(Request(str(lane[0]), effect, partial(ask, transport, lane, batch, timeout), refuse, time_out))

    def watched_send(stream, commands):
        return handle(_raising("stream", f"{len(commands)} commands", partial(send, stream, commands), SECONDS))

    RespTransport._ask_one, CommandStream.send = watched_ask, watched_send


def watch_hosts(handle):
    """Pass each script to `handle`. A batch is named after its changes, any other script after its sender."""
    from shardwright.model.script_output import Output
    from shardwright.platforms.hosts.control.host_shell import HostShell
    from shardwright.platforms.hosts.control.slow_changes import too_slow

    def wrap(real, *, changes):
        def watched(shell, host, *given, seconds, **named):
            def time_out():
                time.sleep(seconds)
                raise too_slow(host, f"not finished after {seconds:g} s")

            effect = _script_name(sys._getframe(1)) if changes else ""
            send = partial(real, shell, host, *given, seconds=seconds, **named)
            return handle(Request(host.name, effect, send, lambda: Output(False, (), (REFUSAL,)), time_out))

        return watched

    HostShell.read = wrap(HostShell.read, changes=False)
    HostShell.change = wrap(HostShell.change, changes=True)
    HostShell.upload = wrap(HostShell.upload, changes=True)


def watch_api(handle):
    """Pass each request to `handle`. Those for the lock are no effects, because their number depends on time."""
    from shardwright.platforms.kubernetes.control.client.api import PATIENCE, Api, Status

    send = Api.send

    def watched(api, method, path, body="", **options):
        def refuse():
            raise Status(403, {"message": REFUSAL}, f"{method} {path}")

        def time_out():
            time.sleep(PATIENCE)
            raise api._unreachable("does not answer: timed out")

        changes = method != "GET" and "dryRun" not in (options.get("query") or {}) and "/leases" not in path
        effect = f"{method} {path}" if changes else ""
        return handle(Request("api", effect, partial(send, api, method, path, body, **options), refuse, time_out))

    Api.send = watched


def watch_backups(handle):
    """Pass each snapshot that a backup fetches, and each sync of a file, to `handle`."""
    from shardwright.backups.control.copy_shard import ShardCopier

    fsync, receive = os.fsync, ShardCopier._receive

    def watched_receive(copier, step, *given):
        return handle(_raising(str(step.node), "snapshot", partial(receive, copier, step, *given), 60))

    os.fsync = lambda file: handle(_raising("disk", "fsync", partial(fsync, file), 60))
    ShardCopier._receive = watched_receive


def _raising(peer, effect, send, seconds):
    def refuse():
        raise OSError(REFUSAL)

    def time_out():
        time.sleep(seconds)
        raise TimeoutError("timed out")

    return Request(peer, effect, send, refuse, time_out)


def _name(command):
    """The command without its values, which may be secrets."""
    length = 3 if command[0] == "CONFIG" else 2 if command[0] in READS else 1
    return " ".join(map(str, command[:length]))


def _script_name(sender):
    if sender.f_code.co_qualname == "HostAccess.carry_out":
        return "batch: " + ", ".join(dict.fromkeys(change.stage.value for change in sender.f_locals["found"]))
    return f"script: {sender.f_code.co_qualname.partition('.<')[0]}"
