"""The judge of power cuts, without servers: its verdicts, its histories, and the manual's list of states."""

import re
from itertools import product

import pytest
from tests.docs.pages import ROOT, first_cells, section
from tests.faults.power.histories import MODES, PERSISTENCE, draw_cuts
from tests.faults.power.verdict import (
    MAY_STAY_DOWN,
    NEVER_AFTER_A_CUT,
    Result,
    Service,
    Shard,
    judge,
    reasons_to_stay_down,
)

UP, DOWN = Service(5), Service(None)


def test_the_manual_lists_the_states_in_which_the_judge_lets_a_shard_stay_down():
    text = section((ROOT / "docs/recover/crash.md").read_text("utf-8"), "When a shard stays down").partition("\n#")[0]
    names = [re.match(r"\*\*([\w ]+)", cell)[1] for cell in first_cells(text)]
    assert sorted(names) == sorted([*MAY_STAY_DOWN, *NEVER_AFTER_A_CUT])


def test_nothing_excuses_a_complete_shard_or_an_intact_append_only_primary():
    complete = Shard(primary_has_files=False, is_append_only=False)
    assert reasons_to_stay_down([complete, Shard(replica_is_absent=True)]) == []


@pytest.mark.parametrize(
    ("result", "kinds"),
    [
        (Result(UP, DOWN), []),
        (Result(DOWN, DOWN), ["down"]),
        (Result(Service(61), UP), ["slow"]),
        (Result(Service(5, lost=3), Service(5, lost=3)), []),
        (Result(Service(5, lost=4), Service(5, lost=3)), ["fewer-than-twin"]),
        (Result(Service(5, lost=1, lost_synced=1), DOWN), ["lost"]),
        (Result(Service(5, wrong=1), UP), ["wrong"]),
        (Result(DOWN, UP, all_return=False, after_deploy=UP), ["twin-serves"]),
        (Result(DOWN, UP, all_return=False, reasons=["Absent primary"], after_deploy=UP), []),
        (Result(DOWN, DOWN, all_return=False, after_deploy=DOWN), ["down-after-deploy"]),
        (Result(DOWN, DOWN, all_return=False, after_deploy=Service(1, lost=1, lost_synced=1)), ["lost"]),
    ],
)
def test_verdict(result, kinds):
    assert [problem.kind for problem in judge(result)] == kinds


def test_the_cuts_of_the_benchmark_have_each_setup_and_each_event_in_both_modes():
    cuts = draw_cuts(1, 100)
    assert cuts[:30] == draw_cuts(1, 30) != draw_cuts(2, 30)
    assert {cut.setup.persistence for cut in cuts} == set(PERSISTENCE)
    for mode in MODES:
        setups, histories = zip(*((cut.setup, cut.history) for cut in cuts if cut.setup.mode == mode), strict=True)
        assert {(one.file_system, one.replicas) for one in setups} == set(product(("ext4", "xfs"), (1, 2)))
        assert {one.down for one in histories} == {"", "replica", "host"}
        assert {one.fate for one in histories} == {"", "late", "never", "reinstalled"}
        assert {bool(one.lines) for one in histories if one.change in PERSISTENCE} == {False, True}
        assert any(one.second_cut for one in histories)
