"""What Ansible's tasks on hosts give, on looks that were taken of real hosts, and what they send."""

from __future__ import annotations

import base64
import re
import threading
import time
from pathlib import Path

import pytest
from tests.unit.ansible.conftest import PASSWORD, Scripted, captured, on

from shardwright.errors import ObservationError, PlanError, ShardwrightError
from shardwright.frontends.ansible import hosts
from shardwright.frontends.ansible.play import NoConnection
from shardwright.frontends.ansible.results import run_task

BARE = "bare-debian-12"
RUNNING = "running-debian-12"


def test_a_bare_host_is_inspected_once_and_told_what_it_lacks(spec: str) -> None:
    host = Scripted(captured(BARE))
    result = hosts.look(*on(spec, "h1", host))
    assert not result["changed"]
    assert len(host.sent) == 1
    assert "install redis-server redis-tools (Redis 7.0.15)" in result["wanted"]["engine"]
    assert any("start h1:" in text for text in result["wanted"]["services"])
    assert PASSWORD not in repr(result)
    assert re.search(r"[0-9a-f]{64}", repr(result)) is None, "a hash of a file with the password would give it away"


def test_an_unchanged_host_needs_no_second_connection(spec: str) -> None:
    looked = hosts.look(*on(spec, "h1", Scripted(captured(BARE))))
    idle = looked | {"wanted": looked["wanted"] | {"kernel": []}}
    assert hosts.bring(*on(spec, "h1", Scripted()), stages=["kernel"], looked=idle)["changed"] is False
    busy = Scripted(captured(BARE))
    assert hosts.bring(*on(spec, "h1", busy, check=True), stages=["services"], looked=looked)["done"]
    assert len(busy.sent) == 1


def test_no_host_is_changed_while_the_play_lacks_a_consent(spec: str, tmp_path) -> None:
    host = Scripted(captured(BARE))
    cluster, _ = on(spec, "h1", directory=tmp_path)
    cluster.postponement.write({}, ())
    hosts.bring(*on(spec, "h1", host, directory=tmp_path), stages=["engine", "files", "services"])
    assert host.sent == []


def test_the_role_storage_refuses_a_mount_that_would_hide_data(spec: str, tmp_path) -> None:
    edited = tmp_path / "cluster.yml"
    edited.write_text(Path(spec).read_text() + "mounts: [{source: 'nfs1:/{host}', target: /var/lib/shardwright}]\n")
    with pytest.raises(PlanError, match="the mount would hide it"):
        hosts.look(*on(str(edited), "h1", Scripted(captured(RUNNING))), stages=["mounts"])


@pytest.mark.parametrize("looked", [None, {}])
def test_the_role_cluster_alone_writes_no_file_whose_settings_nobody_has_judged(
    spec: str, looked: dict[str, str] | None
) -> None:
    host = Scripted(captured(BARE))
    assert hosts.bring(*on(spec, "h1", host), stages=["files"], looked=looked, settled=True)["changed"] is False
    assert host.sent == []


def test_check_mode_sends_nothing_but_the_look(spec: str) -> None:
    host = Scripted(captured(BARE))
    result = hosts.bring(*on(spec, "h1", host, check=True), stages=list(hosts.STAGES))
    assert result["changed"]
    assert len(host.sent) == 1
    wanted = hosts.look(*on(spec, "h1", Scripted(captured(BARE))))["wanted"]
    assert sorted(result["done"]) == sorted(text for texts in wanted.values() for text in texts)


def test_a_difference_shows_both_texts_but_never_a_secret(spec: str) -> None:
    bare = captured(BARE)
    first = hosts.bring(*on(spec, "h1", Scripted(bare), check=True, diff=True), stages=["files"])
    rows = first["diff"]
    assert PASSWORD not in repr(rows)
    secret = [row["prepared"] for row in rows if "secret" in row.get("prepared", "")]
    assert secret
    assert all(".conf" in text for text in secret)
    guard = next(row for row in rows if row.get("after_header", "").endswith("shardwright-guard"))
    assert guard["before"] == ""
    # The same host, but with another guard there: its text is asked for.
    path = guard["after_header"]
    there = bare.replace("\nend", f"\npath\t{path}\tregular file\t755\troot\troot\nsum\t{'0' * 64}\t{path}\nend")
    old = base64.b64encode(b"#!/bin/sh\nold\n").decode()
    host = Scripted(there, f"file\t{path}\t{old}\n")
    again = hosts.bring(*on(spec, "h1", host, check=True, diff=True), stages=["files"])["diff"]
    assert next(row for row in again if row.get("after_header") == path)["before"] == "#!/bin/sh\nold\n"


def test_a_change_goes_by_stdin_and_its_failure_names_host_code_and_remedy(spec: str) -> None:
    host = Scripted(captured(BARE), "fail\t0\t[disk-odd] no room; hint: make room\n")
    with pytest.raises(ShardwrightError) as caught:
        hosts.bring(*on(spec, "h1", host), stages=["files"])
    assert caught.value.code == "disk-odd"
    assert "h1 (" in caught.value.message
    assert caught.value.hint == "make room"
    command, script = host.sent[1]
    assert PASSWORD not in command
    assert script.endswith("\n#complete")
    blocks = re.findall(r"<<'SHARDWRIGHT_END_OF_CONTENT'\n(.*?)SHARDWRIGHT_END_OF_CONTENT", script, re.DOTALL)
    assert any(PASSWORD in base64.b64decode(block).decode() for block in blocks)


def test_a_host_that_must_be_left_alone_is_refused(spec: str) -> None:
    user = captured(BARE).replace("uid\t0", "uid\t1000")
    result = run_task(lambda: hosts.look(*on(spec, "h1", Scripted(user))))
    assert result["failed"]
    assert result["code"] == "sudo-refused"
    assert "hint" in result["msg"]
    with pytest.raises(PlanError, match="names no host 'h9'"):
        hosts.look(*on(spec, "h9", Scripted()))


@pytest.mark.parametrize(
    ("words", "code"),
    [
        ("Failed to connect: ssh: connect to host 10.0.0.1 port 22: No route to host", "host-unreachable"),
        ("@@ WARNING: REMOTE HOST IDENTIFICATION HAS CHANGED! @@\nHost key verification failed.", "host-key-changed"),
        ("No ED25519 host key is known for h1.\nHost key verification failed.", "host-key-unknown"),
        ("deploy@h1: Permission denied (publickey).", "ssh-refused"),
        ("Missing sudo password", "sudo-refused"),
        ("Incorrect sudo password", "sudo-refused"),
    ],
)
def test_what_ssh_says_becomes_a_code(spec: str, words: str, code: str) -> None:
    result = run_task(lambda: hosts.look(*on(spec, "h1", Scripted(NoConnection(words)))))
    assert result["code"] == code
    assert result["failed"] is True
    assert "unreachable" not in result
    assert "h1 (" in result["msg"]
    assert result["hint"]


def test_a_host_that_does_not_answer_is_given_up(spec: str, monkeypatch: pytest.MonkeyPatch) -> None:
    over = threading.Event()

    def hang(command: str, stdin: bytes) -> tuple[int, str, str]:
        over.wait()
        return 0, "", ""

    monkeypatch.setattr("shardwright.platforms.hosts.changes.batch_limits.INSPECTION_SECONDS", 0.05)
    monkeypatch.setattr("shardwright.platforms.hosts.control.member_logins.SECONDS", 0.05)
    begun = time.monotonic()
    with pytest.raises(ObservationError) as caught:
        hosts.look(*on(spec, "h1", hang))
    assert caught.value.code == "host-too-slow"
    assert time.monotonic() - begun < 30
    over.set()


def test_without_mounts_the_storage_role_enters_no_host(spec: str) -> None:
    assert hosts.look(*on(spec, "h1", Scripted()), stages=["mounts"])["wanted"] == {}


def test_a_look_that_was_cut_short_is_no_look(spec: str) -> None:
    cut = captured(BARE).rsplit("\n", 3)[0].replace("\nend", "")
    with pytest.raises(ObservationError) as caught:
        hosts.look(*on(spec, "h1", Scripted((255, cut, "client_loop: send disconnect"))))
    assert caught.value.code == "look-failed"
    assert "send disconnect" in caught.value.message


def test_a_running_host_names_servers_that_run_with_other_files(spec: str) -> None:
    result = hosts.look(*on(spec, "h1", Scripted(captured(RUNNING))))
    assert set(result) >= {"wanted", "starts", "deferred", "clock", "notes"}
    assert [text for text in result["wanted"]["services"] if "start" in text] == []


def test_a_skipped_check_does_not_skip_the_changes(spec: str) -> None:
    skipped = {"changed": False, "skipped": True, "skip_reason": "Conditional result was False"}
    host = Scripted(captured(BARE))
    assert hosts.bring(*on(spec, "h1", host, check=True), stages=["services"], looked=skipped)["done"]
    assert len(host.sent) == 1
