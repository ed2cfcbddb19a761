"""The conditions of production that a test can turn on: *slow*, *full* and *far*.

Put `settings` into the spec, call `fill` for each primary after the first deploy, and give commands the `variables`.
`under_condition.py` does that for a deployment on loopback.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass, field
from functools import partial

import redis
from tests.kit.conditions.distance import far_away
from tests.kit.conditions.full_shards import FULL
from tests.kit.conditions.slow_shards import ANSWERS_WHILE_LOADING, KEYS, add_ballast, slow_settings


@dataclass(frozen=True)
class Condition:
    """With `evicts`, acknowledged keys may be missing, but never wrong."""

    fill: Callable[[redis.Redis], object]
    settings: Mapping[str, object] = field(default_factory=dict)
    evicts: bool = False
    variables: Callable[[], AbstractContextManager[dict[str, str]]] = partial(nullcontext, {})


def slow(*, save: float, load: float) -> Condition:
    """One shard needs `save` seconds to save, send or rewrite its keys, and `load` seconds to load them."""
    return Condition(add_ballast, slow_settings(KEYS, save=save, load=load) | ANSWERS_WHILE_LOADING)


USUAL = Condition(lambda _: None)
CONDITIONS = {
    # A restart loads, copies, and loads again. That outlasts the two minutes that it gets without progress.
    "slow": slow(save=40, load=45),
    "far": Condition(partial(add_ballast, keys=2000), variables=far_away),
    **{f"full-{name}": Condition(full.fill, full.settings, full.evicts) for name, full in FULL.items()},
}
