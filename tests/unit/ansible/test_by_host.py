"""Which host of a play reports what a run on the whole cluster has done."""

import pytest

from shardwright.frontends.ansible.by_host import share_of, shares, unreported

NAMES = {"h1": "one", "h2": "two", "h3": "three"}
ALL = ["web", "one", "two", "three"]
OFF = {"failed": True, "code": "host-unreachable", "msg": "h3 is off", "failed_hosts": {"h3": "host-unreachable"}}
REFUSED = {"failed": True, "code": "hazard-not-allowed", "msg": "refused"}
MIXED = {"failed": True, "code": "several-failures", "failed_hosts": {"h2": "port-taken", "h3": "ssh-refused"}}


def recap(whole, reporting):
    whole = whole | {"hosts": shares(whole, NAMES, reporting)}
    words = {}
    for host in reporting:
        share = share_of(whole, host)
        if found := [word for word in ("changed", "failed", "unreachable") if share.get(word)]:
            words[host] = " ".join(found)
    return words


@pytest.mark.parametrize(
    ("whole", "reporting", "expected"),
    [
        ({"changed": False, "changed_hosts": ["h2"]}, ALL, {}),
        ({"changed": True, "changed_hosts": ["h2"]}, ALL, {"two": "changed"}),
        ({"changed": True}, ALL, {"one": "changed", "two": "changed", "three": "changed"}),
        ({"changed": True, "changed_hosts": ["h2"]}, ["localhost"], {"localhost": "changed"}),
        (OFF, ALL, {"three": "failed"}),
        (OFF | {"changed": True, "changed_hosts": ["h1"]}, ALL, {"one": "changed", "three": "failed"}),
        (OFF, ["web"], {"web": "failed"}),
        (OFF, ["one", "two"], {"one": "failed", "two": "failed"}),
        (MIXED, ALL, {"two": "failed", "three": "failed"}),
        (REFUSED, ALL, {"one": "failed", "two": "failed", "three": "failed"}),
    ],
)
def test_the_recap(whole, reporting, expected):
    assert recap(whole, reporting) == expected


def test_a_change_on_a_host_that_cannot_report_it_is_named():
    handover = {"changed": True, "changed_hosts": ["h1", "h2"]}
    assert "the servers on two take part" in unreported(handover, NAMES, ["two", "three"])
    assert unreported(handover, NAMES, ["three"]) == ""


def test_the_differences_are_shown_once_by_a_changed_host():
    whole = {"changed": True, "changed_hosts": ["h2", "h3"], "diff": [{"before": "a", "after": "b"}]}
    whole["hosts"] = shares(whole, NAMES, ALL)
    assert [host for host in ALL if "diff" in share_of(whole, host)] == ["two"]
