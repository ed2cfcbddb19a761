"""A plan with very many steps is saved in a short form, and what is saved can be read."""

from types import SimpleNamespace

import pytest

from shardwright.app.deploy import plan_file
from shardwright.errors import ApplyError
from shardwright.model.input_limits import PLAN_BYTES
from shardwright.model.plan import Forget, Phase, Plan, Until

ENVIRONMENT = SimpleNamespace(spec=SimpleNamespace(name="cache"), name="cluster.yml", sha256="0" * 64)
SERVER = "cache-1000.zone-a.production.example.com:6379"
STEPS = (Forget(SERVER, "a" * 40),) * 1_000
REMOVAL = Plan((Phase("forget", STEPS, Until.WHOLE, 1.0),))


def test_a_thousandth_of_the_largest_removal_fits_in_a_thousandth_of_the_limit(tmp_path, monkeypatch):
    monkeypatch.setattr(plan_file, "PLAN_BYTES", PLAN_BYTES // 1_000)
    plan_file.write_plan(tmp_path / "plan.json", ENVIRONMENT, REMOVAL, None, {})
    assert plan_file.read_plan(tmp_path / "plan.json").steps == (f"forget aaaaaaaa on {SERVER}",) * 1_000


def test_no_plan_is_saved_that_could_not_be_read(tmp_path, monkeypatch):
    monkeypatch.setattr(plan_file, "PLAN_BYTES", 10_000)
    with pytest.raises(ApplyError, match="a saved plan may have at most 10,000"):
        plan_file.write_plan(tmp_path / "plan.json", ENVIRONMENT, REMOVAL, None, {})
    assert [*tmp_path.iterdir()] == []
