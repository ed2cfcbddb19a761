"""The table of what an atomic move does to the data of each module."""

from __future__ import annotations

import tomllib
from importlib.resources import files

import pytest

from shardwright.engines.known_modules import is_fit_for_atomic_moves


@pytest.mark.parametrize("name", ["ReJSON", "bf", "timeseries", "search"])
def test_the_modules_of_redis_are_fit_from_8_4_on(name):
    assert is_fit_for_atomic_moves("redis", name, 80_400)
    assert is_fit_for_atomic_moves("redis", name, 81_000)
    assert not is_fit_for_atomic_moves("redis", name, 80_209)


@pytest.mark.parametrize(("product", "name"), [("redis", "mine"), ("redis", "json"), ("valkey", "search")])
def test_other_modules_are_not(product, name):
    assert not is_fit_for_atomic_moves(product, name, 999_999)


def test_each_row_says_what_moves_and_where_that_was_read():
    table = tomllib.loads((files("shardwright.engines") / "data/module_moves.toml").read_text())
    for rows in table.values():
        for row in rows.values():
            assert row.keys() - {"since"} == {"carries", "leaves", "source"}
