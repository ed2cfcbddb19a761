"""Every directive of every engine table is looked at: judged, known to be harmless, or written by shardwright itself."""

from __future__ import annotations

import tomllib
from importlib.resources import files

from shardwright.engines import owner, tables
from shardwright.engines.harmful_directives import effect_of


def test_every_directive_is_classified_once() -> None:
    listed = tomllib.loads((files("shardwright.engines") / "data/effects.toml").read_text("utf-8"))
    judged = [name for names in listed["judged"].values() for name in names]
    unjudged = {name for names in listed["unjudged"].values() for name in names}
    assert all(map(effect_of, judged))
    known = {d.name for p in ("redis", "valkey") for t in tables(p) for d in t.directives.values() if not d.alias}
    new = sorted(name for name in known - {*judged} - unjudged if owner(name) is None)
    assert not new, f"say in engines/data/effects.toml what a change of these does to data and clients: {new}"
    assert {*judged, *unjudged} <= known, "these are no directives of any engine"
    assert len(judged) == len({*judged} - unjudged), "a directive stands there twice"
