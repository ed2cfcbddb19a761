"""Which search indexes a server lacks, also if some names are unknown, and what a copy of keys says about that."""

from __future__ import annotations

import pytest

from shardwright.backups.backup_modules import uncopied_indexes
from shardwright.backups.restore_target import RestoreTarget
from shardwright.engines.version import Version
from shardwright.model.server_modules import SearchIndexes
from shardwright.model.wire import ReplyError
from shardwright.server.modules import index_names, lacked_indexes


def indexes(*names, unnamed=0):
    return SearchIndexes(len(names) + unnamed, frozenset(names))


@pytest.mark.parametrize(
    ("found", "wanted", "words"),
    [
        (indexes("a", "b"), indexes("a"), ""),
        (indexes(), indexes("a"), "the search index 'a'"),
        (indexes("c", "d"), indexes("b", "a"), "the search indexes 'a', 'b'"),
        (indexes("c", "d"), indexes(unnamed=2), ""),
        (indexes("c"), indexes(unnamed=3), "2 search indexes"),
        (indexes(unnamed=2), indexes("a", "b"), ""),
        (indexes("c", unnamed=1), indexes("a", "b"), "1 search index"),
        (indexes("a"), indexes("a", unnamed=1), "1 search index"),
        (indexes(), indexes("\x1b[2J"), "the search index '?[2J'"),
    ],
)
def test_only_what_is_lacked_for_certain_is_named(found, wanted, words):
    assert lacked_indexes(found, wanted) == words


def test_a_list_may_be_refused_or_have_any_bytes():
    assert index_names([b"books", b"\xff"]) == {"books", "\\xff"}
    assert index_names(ReplyError("NOPERM")) == set()


def test_the_indexes_of_several_servers_count_each_name_once():
    assert SearchIndexes.of_all([indexes("a", "b"), indexes("b", "c")]) == indexes("a", "b", "c")
    assert SearchIndexes.of_all([indexes("a"), indexes(unnamed=2)]) == indexes("a", unnamed=1)


def test_a_copy_names_the_server_that_has_as_many_indexes_but_others():
    def target(name, found):
        return RestoreTarget(name, "redis", Version.parse("8.8.0"), True, {}, frozenset({"search"}), found)

    targets = [target("one", indexes("a", "b")), target("two", indexes("c", "d"))]
    (hazard,) = uncopied_indexes("old", indexes("a", "b"), targets)
    assert hazard.code == "loses-indexes"
    assert hazard.message.startswith("two lacks the search indexes 'a', 'b' of old.")
    assert list(uncopied_indexes("old", indexes("a", "b"), targets[:1])) == []
