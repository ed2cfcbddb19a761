"""A restore into running servers asks for consent if they will lack an index of the backup."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from shardwright.app.restore import preflight
from shardwright.backups.restore_target import RestoreTarget
from shardwright.engines.version import Version
from shardwright.errors import PlanError
from shardwright.model.server_modules import SearchIndexes

BOOKS = SearchIndexes(1, frozenset({"books"}))


def test_an_index_that_the_flush_of_the_restore_drops_counts_as_lacked(monkeypatch):
    target = RestoreTarget("new", "redis", Version.parse("8.8.0"), True, {}, frozenset({"search"}), BOOKS)
    monkeypatch.setattr(preflight, "running_targets", lambda *_: [target])
    monkeypatch.setattr(preflight, "trial_loads", lambda *_: (load for load in ()))
    for other_check in ("require_fit", "require_server_clocks"):
        monkeypatch.setattr(preflight, other_check, lambda *_: None)
    environment = SimpleNamespace(spec=SimpleNamespace(modules=()))
    session = SimpleNamespace(environment=environment, request=SimpleNamespace(allow=()))
    source = SimpleNamespace(backup=SimpleNamespace(name="nightly", shards=(), modules=(), indexes=BOOKS))

    preflight.require_running_fit(session, source, (), (), None)
    with pytest.raises(PlanError, match="new lacks the search index 'books' of nightly"):
        preflight.require_running_fit(session, source, (), (), None, flushes=True)
