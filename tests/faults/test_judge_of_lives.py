"""The judge of lives can fail: each test breaks the product or its servers, and plays one step on the fakes."""

from __future__ import annotations

import pytest
from tests.faults.lives.life import Life, Step
from tests.faults.lives.memory import Memory
from tests.faults.lives.player import play
from tests.faults.lives.site import Site
from tests.kit.fake_cluster.data_files import DataFiles


def fault_of(directory, start, step):
    life = Life("memory", {"mode": "standalone", "security.password": {"env": "OLD"}, **start}, [step])
    fault = play(life, Memory(directory / "life")).fault
    return fault and fault.kind


def commit(edit):
    return Step("commit", edits=[edit])


def test_it_notices_a_setting_that_outlasts_its_line(tmp_path, monkeypatch):
    monkeypatch.setattr("shardwright.members.settings.control.read_restart_needs.dropped_settings", lambda *_: {})
    removal = commit({"settings.repl-timeout": None})
    assert fault_of(tmp_path, {"settings.repl-timeout": 90}, removal) == "differs-from-fresh"


def test_it_notices_a_consent_that_the_preview_lacks(tmp_path, monkeypatch):
    monkeypatch.setattr("shardwright.app.run.Outcome.error", None)
    assert fault_of(tmp_path, {}, commit({"settings.tcp-backlog": 300})) == "preview-differs[restarts-without-replica]"


def test_it_notices_a_retired_password_that_still_works(tmp_path, monkeypatch):
    def with_previous(site, spec):
        edit = {"security.previous": spec.get("security.retired"), "security.retired": None}
        return Site.document(site, spec.edited(edit))

    monkeypatch.setattr(Memory, "document", with_previous)
    retirement = commit({"security.password": {"env": "NEW"}, "security.retired": {"env": "OLD"}})
    assert fault_of(tmp_path, {}, retirement) == "wrong-login"


def test_it_notices_an_edit_that_ends_a_survival_in_silence(tmp_path, monkeypatch):
    monkeypatch.setattr("shardwright.app.deploy.stages.check_survival", lambda *_, **__: None)
    assert fault_of(tmp_path, {"mode": "sentinel"}, commit({"sentinel.quorum": 3})) == "survival-ended"


def test_it_notices_a_question_about_a_survival_that_goes_on(tmp_path, monkeypatch):
    monkeypatch.setattr("shardwright.model.placement.SurvivalChange.ended", property(lambda change: change.after))
    assert fault_of(tmp_path, {"mode": "sentinel"}, commit({"replicas": 3})) == "asks-in-vain"


@pytest.mark.parametrize("kind", ["lost", "undeleted"])
def test_it_notices_a_server_that_starts_with_other_data(tmp_path, monkeypatch, kind):
    ever_written, append = {}, DataFiles.append

    def remember(server):
        ever_written.update(server.keys)
        append(server)

    monkeypatch.setattr(DataFiles, "append", remember)
    monkeypatch.setattr(DataFiles, "saved_keys", lambda *_: {} if kind == "lost" else {**ever_written})
    assert fault_of(tmp_path, {}, Step("fault", "outage")) == kind
