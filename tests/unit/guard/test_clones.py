"""Whether a member starts on a host that lacks its address, and whom its stop may talk to."""

import pytest
from tests.unit.guard.functions import run

SCRIPT = """
mode=$1 layout="service_manager $2" verb=$3 outside=$4 comes_after=$5 answer=$6
platform=hosts address=192.0.2.1 asked=6379 inside=${outside:+10.0.0.1} conf=/dev/null hang_up= naps=0
has_address() { bound=$1; [ "$naps" -ge "$comes_after" ]; }
has_all_addresses() { has_address "${inside:-$address}"; }
nap() { naps=$((naps + 1)); }
tell() { :; }
tell_once() { :; }
read_conf() { :; }
can_connect() { :; }
talk() { said=; [ -n "$outside" ] || said=$answer; [ -n "$answer" ]; }
says() { printf '%s\\n' "$said" | grep -qE "$1"; }
refuse() { echo "$1"; exit; }
"""
NAT, NEVER = "192.0.2.1", 9999


@pytest.mark.parametrize(
    ("mode", "manager", "verb", "outside", "comes_after", "answer", "result"),
    [
        ("cluster", "systemd", "start", "", 0, "+PONG", "starts"),
        ("cluster", "systemd", "start", "", 899, "", "starts"),
        ("cluster", "systemd", "start", "", NEVER, "+PONG", "node-running"),
        ("cluster", "systemd", "start", "", NEVER, "", "address-not-there"),
        ("sentinel", "systemd", "prepare", "", NEVER, "", "address-not-there"),
        ("sentinel", "openrc", "start", "", NEVER, "", "address-not-there"),
        ("sentinel", "openrc", "prepare", "", NEVER, "", "starts"),
        ("cluster", "direct", "ready", "", NEVER, "", "starts"),
        ("cluster", "direct", "ready", "", NEVER, "-NOAUTH", "node-running"),
        ("standalone", "systemd", "start", "", NEVER, "+PONG", "starts"),
        ("cluster", "systemd", "start", NAT, 0, "", "starts"),
        ("cluster", "systemd", "start", NAT, NEVER, "", "starts"),
        ("cluster", "systemd", "start", NAT, 0, "HTTP/1.1 400", "starts"),
        ("cluster", "systemd", "start", NAT, 0, "+PONG", "node-running"),
    ],
)
def test_a_start(mode, manager, verb, outside, comes_after, answer, result):
    script = f"{SCRIPT}\nawait_address; echo starts"
    assert run(("guard/address.sh",), script, mode, manager, verb, outside, comes_after, answer) == result


@pytest.mark.parametrize(
    ("outside", "comes_after", "has_started", "hands_over"),
    [
        ("", 0, False, True),
        ("", NEVER, True, True),
        ("", NEVER, False, False),
        (NAT, 0, True, True),
        (NAT, 0, False, False),
    ],
)
def test_a_server_that_never_started_does_not_hand_over_for_another(
    tmp_path, outside, comes_after, has_started, hands_over
):
    script = f"{SCRIPT}\npidfile=$7; ! keeps_address || echo yes"
    pidfile = tmp_path if has_started else tmp_path / "none"
    said = run(("guard/address.sh",), script, "cluster", "systemd", "handover", outside, comes_after, "+PONG", pidfile)
    assert bool(said) == hands_over
