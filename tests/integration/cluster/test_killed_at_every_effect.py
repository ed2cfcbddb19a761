"""The forming of six nodes, killed at every single effect and run again: the end is always that of an undisturbed run.

Each effect meets one fate here, the next one another; `tests/simulation/test_forming.py` has all fates of all effects.
Where the number of effects is not the same in two runs (how often gossip had to be helped on), the numbers that are left
over are those of an undisturbed run.
"""

from __future__ import annotations

from itertools import cycle
from pathlib import Path

import pytest
from tests.kit.failures.transports import Death, Dying, Fate
from tests.kit.loopback.clusters import Lab, assert_proved, lab, shape

pytestmark = [pytest.mark.engine, pytest.mark.independent]

MOST = 24
"""An undisturbed forming of six nodes has 21 effects; on a busy machine some more, where gossip is helped on."""


def run_until_death(made: Lab, dying: Dying) -> bool:
    """Whether the run died."""
    try:
        made.converge(transport=dying)
    except Death:
        return True
    return False


def masked(made: Lab) -> list[tuple[int, str, int | None, frozenset[int]]]:
    """The end state without identities and epochs, and with ports as their places in the list of servers."""
    place = {port: n for n, port in enumerate(made.ports)}
    rows = shape(made).items()
    return sorted((place[p], role, None if of is None else place[of], slots) for p, (role, of, slots) in rows)


WHOLE = [range(5462), range(5462, 10923), range(10923, 16384)]
EXPECTED = [(n, "master", None, frozenset(WHOLE[n])) for n in range(3)] + [
    (n + 3, "slave", n, frozenset()) for n in range(3)
]


@pytest.mark.sampled(8)
@pytest.mark.parametrize(("fatal", "fate"), [*zip(range(1, MOST + 1), cycle(Fate), strict=False)])
def test_a_killed_run_is_finished_by_the_next_one(tmp_path: Path, fatal: int, fate: Fate) -> None:
    with lab(tmp_path) as made:
        dying = Dying(made.transport, fatal, fate)
        died = run_until_death(made, dying)
        if fate is Fate.REPLY_LOST or len(dying.effects) < fatal:
            assert not died
        else:
            assert died
            made.converge()
        assert masked(made) == EXPECTED
        assert_proved(made)
        again = Dying(made.transport)
        assert not made.converge(transport=again).changed
        assert again.effects == []
