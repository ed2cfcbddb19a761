"""The marker `sampled`: each run plays some cases of an enumeration, and the others count as `long`.

    @pytest.mark.sampled(3, always=["redis-7"])

plays three cases that the seed draws, and those whose IDs `always` names. When a case fails, add it there.
"""

from __future__ import annotations

import os
from collections import defaultdict
from collections.abc import Iterable, Sequence
from random import Random

import pytest

SEED = int(os.environ.get("SHARDWRIGHT_SIM_SEED", "0"))


def mark_the_rest_long(items: Iterable[pytest.Item]) -> None:
    cases_by_test = defaultdict(list)
    for item in items:
        if item.get_closest_marker("sampled") and not item.get_closest_marker("long"):
            cases_by_test[item.nodeid.partition("[")[0]].append(item)
    for cases in cases_by_test.values():
        marker = cases[0].get_closest_marker("sampled")
        for case in _outside_sample(cases, *marker.args, **marker.kwargs):
            case.add_marker(pytest.mark.long)


def _outside_sample(cases: Sequence[pytest.Function], size: int, always: Sequence[str] = ()) -> list[pytest.Function]:
    optional = [case for case in cases if case.callspec.id not in always]
    # Each case draws its own lot, so a new case changes little in the sample, and a case that is named alone is played.
    optional.sort(key=lambda case: Random(f"{SEED} {case.name}").random())
    return optional[size:]
