"""With Sentinels, a deploy asks for the writes of a stray server before it changes a file."""

import pytest
from tests.kit.fake_runs.edits import VERBS
from tests.kit.fake_runs.effects import Effects, Way
from tests.kit.fake_runs.judge import DEPLOY, Case, Crash
from tests.kit.fake_runs.sentinels.trial import SentinelTrial

from shardwright.errors import PlanError
from shardwright.model.run import Command


def test_writes_of_a_stray_primary_are_refused_before_the_first_change():
    trial = SentinelTrial(Case("Sentinels: live setting", 0, Way.KILL, Crash.NONE))
    stray = next(server for server in trial.hosts.servers if server.replication.primary)
    stray.settings["min-replicas-to-write"] = "0"
    stray.replication.follow(None)
    stray.keys = {**stray.keys, "only here": "yes"}
    stray.replication.advance()

    effects = Effects()
    with pytest.raises(PlanError, match="discards-writes"):
        VERBS[Command.DEPLOY](trial.session(trial.edit.after, DEPLOY, effects))
    assert effects.log == []
