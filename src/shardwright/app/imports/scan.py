"""Imports from running servers without replication: by SCAN, while the user keeps all writers stopped.

That they were stopped is checked: each primary must have run as many write commands at the end as at the start.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from itertools import chain, islice
from typing import Any, cast

from shardwright.app.imports.client_changes import client_changes
from shardwright.app.imports.first_copy import PROVED, FirstCopy, Phases, require_other_servers
from shardwright.app.imports.live_source import open_source
from shardwright.app.imports.target import open_target, own_mark
from shardwright.app.session import Session
from shardwright.errors import ApplyError, PlanError
from shardwright.imports.control.compare import Comparison, differing_functions, extra_keys
from shardwright.imports.control.follower import described, differs
from shardwright.imports.control.source import Source
from shardwright.imports.control.source_shards import SourceShard, SourceShards, info_of, source_changed
from shardwright.imports.control.target import Target
from shardwright.imports.mark import ImportMark
from shardwright.model.wire import ReplyError
from shardwright.model.wording import count, printable

NAMED = 5
"""Differences or commands that an error names."""
_CALLS = re.compile(r"\bcalls=(\d+)")


def import_by_scan(session: Session) -> None:
    """Check the source. Unless the run is dry, copy and compare all its keys.

    Raises:
        ShardwrightError: something does not fit, a client has written, or the copy has failed.
    """
    with open_source(session.request) as servers, open_target(session) as target:
        url, shards, phases = servers.access.url, servers.find(), Phases(session, target)
        require_other_servers(shards, target)
        sources = [_readable(servers, shard) for shard in shards]
        writes = [_write_counts(source) for source in sources]
        mark = own_mark(target, url.place)
        first = FirstCopy(session, target, sources, phases, resumed=mark is not None and mark.state != PROVED)
        checks = first.check()
        if session.request.dry:
            session.notes.append(f"{first.preview(checks, str(url))}, by SCAN")
            session.pending = True
            return
        _require_no_writes(sources, writes)
        first.copy(checks, ImportMark(url.place, str(url), "copying by SCAN"))
        with phases("compare all keys", checks.keys):
            texts, opaque = _compare(sources, target, phases)
            texts += differing_functions(checks.functions, target)
            if servers.find() != shards:
                raise source_changed("a primary of the source was replaced or has restarted, or its slots have moved")
            _require_no_writes(sources, writes)
            if texts:
                target.require_steady()
                raise differs(texts[:NAMED])
        target.finish()
    notes = [f"imported {count(checks.keys, 'key')} of {url} by SCAN, without replication; source and target are equal"]
    if opaque:
        notes.append(f"{count(opaque, 'key')} of special types: only their types and TTLs were compared")
    if None in writes:
        notes.append("the source does not count its commands, so a write after a key's comparison would not be seen")
    notes.append("the source is not fenced: keep its writers stopped, because later writes are not copied")
    session.notes += (*notes, *client_changes(session.environment, servers))


def _readable(servers: SourceShards, shard: SourceShard) -> Source:
    source = Source(str(shard.primary), servers.access.transport, shard.primary, shard.slots, changing=True)
    (reply,) = source.send([("EVAL_RO", "return 1", 0)])
    if isinstance(reply, ReplyError):
        text = f"the source {shard.primary} runs no read-only scripts, which a copy by SCAN needs: {reply.message}"
        hint = "it needs Redis 7.0 or Valkey, and a user with +eval_ro. Or export an RDB file, and import that"
        raise PlanError("source-refuses-scan", text, hint=hint)
    return source


def _compare(sources: Sequence[Source], target: Target, phases: Phases) -> tuple[list[str], int]:
    """Return the first differences, and how many keys are of special types."""
    comparisons: list[Comparison] = []
    for source in sources:
        comparisons.append(Comparison(source, target, lambda _: phases.count(sum(each.keys for each in comparisons))))
    differences = chain(*(comparison.all() for comparison in comparisons), extra_keys(sources, target))
    return [*map(described, islice(differences, NAMED))], sum(comparison.opaque for comparison in comparisons)


def _write_counts(source: Source) -> dict[str, int] | None:
    """How often each command that writes has run; None if the server does not tell."""
    statistics = info_of(source.send([("INFO", "commandstats")])[0])
    calls = {
        name.removeprefix("cmdstat_"): int(found[1])
        for name, line in statistics.items()
        if (found := _CALLS.match(line))
    }
    if not calls:
        return None
    (infos,) = source.send([("COMMAND", "INFO", *calls)])
    if not isinstance(infos, list):
        return None
    rows = zip(calls, cast("list[Any]", infos), strict=False)
    return {name: calls[name] for name, info in rows if not info or b"write" in info[2]}


def _require_no_writes(sources: Sequence[Source], before: Sequence[Mapping[str, int] | None]) -> None:
    for source, earlier in zip(sources, before, strict=True):
        now = _write_counts(source) or {}
        if earlier is not None and now != earlier:
            names = sorted({name.upper() for name, _ in now.items() ^ earlier.items()})[:NAMED]
            text = f"clients have written to the source {source.name} during the import: {printable(', '.join(names))}"
            hint = "stop all clients that write, also consumers of queues and streams, and run the same command again"
            raise ApplyError("source-written", text, hint=hint)
