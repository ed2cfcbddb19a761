"""The roll that nobody has asked for, in whole deploys on fake hosts, while clients write."""

from __future__ import annotations

from contextlib import nullcontext
from dataclasses import replace
from types import SimpleNamespace

import pytest
from tests.kit.fake_runs.cluster_trial import ClusterTrial
from tests.kit.fake_runs.edits import Edit, environment_of, hosts
from tests.kit.fake_runs.effects import Effects, Way
from tests.kit.fake_runs.judge import DEPLOY, Case, Crash
from tests.kit.fake_runs.site import FakeSession, FakeSite

from shardwright.app.request import Request
from shardwright.members.replication.control import last_writes
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.run import Command

pytestmark = pytest.mark.independent


@pytest.fixture(autouse=True)
def _no_limits_in_real_time(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(last_writes, "_renewing_pause", lambda *_: nullcontext())


class OfferingSite(FakeSite):
    """The processes in `hosts.outdated` gain from a restart."""

    def optional_roll(self, restarted, *, asks_hosts, is_preview):
        def started():
            return {
                seat: replace(start, reason="it gets a safeguard") if (seat, start.pid) in outdated else start
                for seat, start in self.started().items()
            }

        outdated = self.hosts.outdated
        supervisor = FakeSite(self.hosts, self.environment, self.effects)
        supervisor.started = started
        return SimpleNamespace(
            gains=["a safeguard"] if any(start.reason for start in started().values()) else [],
            way_out="ask for it",
            warnings=[],
            has_other_changes=any(host.changes for host in self.included),
            expected_supervisor=lambda: supervisor,
            obtain=tuple,
            install=lambda: supervisor,
        )


class OfferingSession(FakeSession):
    site_type = OfferingSite


def processes(hosts) -> set:
    return {(seat, server.pid) for seat, server in hosts.processes.items()}


def outdate(hosts) -> None:
    hosts.outdated = processes(hosts)


class RollTrial(ClusterTrial):
    edits = {  # noqa: RUF012
        "nothing else": Edit(incident=outdate),
        "a live setting": Edit(change={"settings": {"maxmemory-samples": 7}}, incident=outdate),
        "no restarts": Edit(request=Request(Command.DEPLOY, restart=False), incident=outdate),
        "a standing consent": Edit(
            before={"replicas": 0, "hosts": hosts(3, ports=1)},
            request=Request(Command.DEPLOY, allow=frozenset({HazardKind.RESTARTS_WITHOUT_REPLICA})),
            incident=outdate,
        ),
    }

    def session(self, fields, request, effects) -> FakeSession:
        vars(self.hosts).setdefault("outdated", set())
        self.last = OfferingSession(self.hosts, environment_of(fields), request, effects)
        return self.last

    def put_off(self) -> list[tuple[str, str]]:
        return [(one.message, one.hint) for one in self.last.proof.report.findings if one.code == "roll-put-off"]

    def outdated(self) -> int:
        return len(self.hosts.outdated & processes(self.hosts))

    def deploy_again(self) -> None:
        assert self._run(self.edit.after, DEPLOY, Effects(after_each=self.clients.work)) == ""


def played(edit: str) -> RollTrial:
    trial = RollTrial(Case(edit, 0, Way.KILL, Crash.NONE))
    assert trial.run_first() == ""
    return trial


def test_one_roll_restarts_each_server_once_and_loses_no_write():
    trial = played("nothing else")
    assert (trial.outdated(), trial.put_off()) == (0, [])
    assert len([effect for effect in trial.effects.log if effect.name == "restart"]) == 6
    assert (trial.clients.lost(), trial.clients.misread) == ([], set())
    rolled = processes(trial.hosts)
    trial.deploy_again()
    assert (processes(trial.hosts), trial.put_off()) == (rolled, [])


@pytest.mark.parametrize(("edit", "why"), [("a live setting", "other changes"), ("no restarts", "may not restart")])
def test_another_run_leaves_the_roll_to_the_next_deploy(edit, why):
    trial = played(edit)
    ((message, hint),) = trial.put_off()
    assert (trial.outdated(), why in message, "the next whole deploy" in hint) == (6, True, True)
    trial.deploy_again()
    assert (trial.outdated(), trial.put_off(), trial.clients.lost()) == (0, [], [])


def test_a_consent_of_the_run_does_not_count_for_the_roll():
    trial = played("a standing consent")
    ((message, hint),) = trial.put_off()
    assert (trial.outdated(), "[restarts-without-replica]" in message, hint) == (3, True, "ask for it")


@pytest.mark.parametrize("way", [Way.KILL, Way.INTERRUPT])
@pytest.mark.parametrize("share", [0.2, 0.4, 0.6, 0.8])
def test_a_roll_that_ends_early_is_finished_by_later_deploys(share, way):
    last = round(share * len(played("nothing else").effects.log))
    trial = RollTrial(Case("nothing else", last, way, Crash.NONE))
    assert trial.play() == {}
    trial.deploy_again()  # the run before may have had to undo a temporary setting
    assert (trial.outdated(), trial.clients.lost()) == (0, [])
