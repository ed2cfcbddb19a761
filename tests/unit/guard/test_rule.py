"""One table of states runs through the rule of the guard, and through that of a deploy.

The guard's own files judge the answers and decide. Only the clock, the disk and the network are replaced.
"""

from __future__ import annotations

import re
import shutil
import subprocess
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from pathlib import Path

import pytest
from tests.kit.projects.environments import ROOT

from shardwright.members.replication.recovery import recover
from shardwright.members.replication.survey import Member, ShardSurvey
from shardwright.model.disk import Position
from shardwright.model.seat import Seat

PARTS = ROOT / "templates/sh/guard"
RULE = (PARTS / "rule.sh").read_text() + (PARTS / "sentinel_rule.sh").read_text()
WRITTEN, NOW, OFFSET = 1_800_000_000, 1_800_000_100, 5000
"""The last write on the primary's disk, the time of its start, and its offset. Clients write a byte a second."""
FILLED_BY_A_LIBRARY = "$(printf 'role:slave\\nnumber_of_libraries:1\\n' | read_answer | awk 'NR == 1 { print $10 }')"

WORLD = f"""
date() {{ echo {NOW}; }}
stat() {{ echo "$consent_time"; }}
rm() {{ allowed=''; }}
tell() {{ :; }}
says() {{ [ "$role" = master ]; }}
ask_server() {{ eval "answer_$1"; }}
ask_saved_at() {{ echo "$saved"; }}
count_votes() {{ verdict=$(sentinels_verdict $votes); }}
highest_epoch() {{ echo "$1"; }}
has_expired() {{ [ -n "$expired" ]; }}
count_primaries() {{ echo "$voters"; }}
outcome() {{
    platform=hosts me=p naming='' words='' size='' alive='' gone='' link=down allowed=''
    [ "$1" = no ] || allowed=/
    choose_action 1
    case $action in elect | promote) echo "$action ${{best%:*}}" ;; *) echo "$action" ;; esac
}}
"""


@dataclass(frozen=True)
class Peer:
    name: str
    kind: str
    lead: int
    failed: bool
    history: str


@dataclass(frozen=True)
class State:
    text: str
    persistence: str
    facts: dict[str, str]
    peers: list[Peer]
    guard: str
    deploy: str
    comment: str

    @property
    def mode(self) -> str:
        return "sentinel" if "votes" in self.facts else "cluster"

    @property
    def has_offsets(self) -> bool:
        return self.persistence in ("snapshots", "nosave")


def read_states() -> Iterator[State]:
    for line in Path(__file__).with_name("states.txt").read_text().splitlines():
        row, _, comment = line.partition("#")
        if not row:
            continue
        primary, members, guard, deploy = (cell.strip() for cell in row.split("|"))
        persistence, *facts = primary.split()
        peers = []
        for name, word in zip("ab", members.split(), strict=False):
            kind, lead, sign = re.fullmatch(r"([a-z]+)([-+]\d+)?([!~])?", word).groups()
            peers.append(Peer(name, kind, int(lead or 0), sign == "!", "other" if sign == "~" else "usual"))
        values = dict(fact.partition("=")[::2] for fact in facts)
        yield State(f"{primary}: {members}", persistence, values, peers, guard, deploy, comment)


def read_judgements() -> dict[str, dict[str, str]]:
    """For each function, its answer by its arguments."""
    judgements: dict[str, dict[str, str]] = {}
    for block in Path(__file__).with_name("judgements.txt").read_text().split("\n\n")[1:]:
        heading, *rows = block.splitlines()
        judgements[heading.partition(":")[0]] = dict(row.split(" | ") for row in rows)
    return judgements


STATES = [*read_states()]
JUDGEMENTS = read_judgements()


def answer_of(peer: Peer, state: State) -> str:
    """What `ask_server` sets."""
    values = {"heard": "said", "role": "slave", "follows": "yes", "holder": "p", "loading": 0, "filled": "yes"}
    values |= {"replid": peer.history, "offset": OFFSET + peer.lead, "age": -1, "saved": "-"}
    values["logged"] = "-" if state.has_offsets else "yes"
    no_history = {"replid": f"new-{peer.name}", "offset": 1}
    values |= {
        "running": {"age": NOW - WRITTEN - peer.lead},
        "thawed": {"age": 0},  # it was frozen, and has only just noticed that its link is down
        "restarted": {"saved": WRITTEN + peer.lead, **({} if state.has_offsets else no_history)},
        "rewritten": {"saved": WRITTEN + peer.lead, "logged": "no", **no_history},
        "functions": {"saved": WRITTEN + peer.lead, "filled": FILLED_BY_A_LIBRARY, **no_history},
        "emptied": {"saved": WRITTEN + peer.lead, "filled": "no", **no_history},
        "unused": {"saved": WRITTEN + peer.lead, "filled": "no", "logged": "no", **no_history},
        "synced": {"age": NOW - WRITTEN - peer.lead, "offset": 0},
        "keyless": {"age": NOW - WRITTEN - peer.lead, "offset": 0, "filled": "no"},
        "empty": {"filled": "no", "logged": "no", **no_history},
        "loading": {"loading": 1},
        "stopped": {"heard": "refused", "role": "", "follows": ""},
        "silent": {"heard": "silent", "role": "", "follows": ""},
        "successor": {"role": "master", "follows": "no", "holder": peer.name},
        "promoted": {"role": "master", "follows": "no"},
    }[peer.kind]
    return " ".join(f"{name}={value}" for name, value in values.items())


def call_of(state: State) -> str:
    facts, votes = state.facts, state.facts.get("votes", "")
    crashed, importing, allowed = ("yes" if name in facts else "no" for name in ("crashed", "importing", "allowed"))
    files = next((name for name in ("lost", "stale") if name in facts), "current")
    lines, shard, voters = [], "", facts.get("primaries", "++")
    for peer in state.peers:
        lines.append(f"answer_{peer.name}() {{ {answer_of(peer, state)}; }}")
        shard += f"{peer.name}:1 slave{',fail' * peer.failed} {(WRITTEN + peer.lead) * 1000}\n"
    lines += [
        f"shard='{shard}' waited={facts.get('waited', 0)} written={0 if files == 'lost' else WRITTEN}",
        f"disk_id={'usual' * state.has_offsets} disk_offset={OFFSET} follow={'a:1' * ('a' in votes)}",
        f"votes='{len(votes)} {votes.count('m')} {votes.count('a')} {votes.count('n')}'",
        f"rejecting={'yes' * ('r' in votes)} leads={facts.get('epoch', '')} opposing=5",
        f"voters='{1 + len(voters)} {voters.count('r')} {voters.count('-')} {voters.count('s')}'",
        f"expired={'yes' * ('expired' in facts)} silent_at={facts.get('silent_at', '')}",
        f"own_copy=$(own_copy {state.persistence} {files} {crashed} {importing})",
        f"best={'a:1' * ('overtaken' in facts)}",
        f"consent_time={WRITTEN + int(facts['allowed']) if facts.get('allowed') else NOW}",
        f"outcome {allowed}",
    ]
    return "\n".join(lines)


def first_mistake(rule: str, shell: str = "sh", functions: Iterable[str] = JUDGEMENTS) -> str:
    """The first row for which the guard does something else with this rule, or prints an error; empty if there is none."""

    def check(call: str, wanted: str, text: str) -> str:
        return f'found=$(exec 2>&1; {call})\n[ "$found" = "{wanted}" ] || {{ echo "{text}: $found"; exit; }}'

    script = ["set -u", f". '{PARTS}/basics.sh'", rule, f". '{PARTS}/consent.sh'", f". '{PARTS}/shard.sh'"]
    script.append(f". '{PARTS}/ask_server.sh'")
    for function in functions:
        for facts, answer in JUDGEMENTS.get(function, {}).items():
            call = f"{function} {facts}"
            script.append(check(f'word=$({call}) && echo "${{word:-succeeds}}" || echo fails', answer, call))
    for mode, part in (("sentinel", "sentinels.sh"), ("cluster", "cluster.sh")):
        script += [f"mode={mode}", f". '{PARTS}/{part}'", WORLD]
        script += [check(call_of(state), state.guard, state.text) for state in STATES if state.mode == mode]
    return subprocess.check_output(shell.split(), input="\n".join(script), text=True, timeout=300)


@pytest.mark.parametrize("shell", ["sh", "bash", "busybox sh"])
def test_the_guard_does_what_the_table_says(shell: str) -> None:
    if not shutil.which(shell.split()[0]):
        pytest.skip(f"needs {shell}")
    assert first_mistake(RULE, shell) == ""


def position_of(lead: int, history: str, *, snapshot: bool) -> Position:
    time = WRITTEN + lead
    return Position(time, time, by_write=not snapshot, from_snapshot=snapshot, history=history, offset=OFFSET + lead)


def survey_of(state: State) -> ShardSurvey:
    disk = position_of(0, "usual" * state.has_offsets, snapshot=state.has_offsets)
    disk = replace(disk, incomplete="stale" in state.facts)
    files = None if "lost" in state.facts else disk
    primary = Member("p", Seat("p", "p"), files, crashed="crashed" in state.facts)
    restarted = ("restarted", "empty", "rewritten", "functions", "emptied", "unused")
    replicas = []
    for peer in state.peers:
        heard, answers = peer.kind == "running", peer.kind in ("running", *restarted)
        history = peer.history if heard or state.has_offsets else ""
        position = position_of(peer.lead, history, snapshot=state.has_offsets and not heard)
        if peer.kind in ("rewritten", "unused"):
            position = replace(position, by_write=False, at_least=0.0, base_size=9, blank=peer.kind == "unused")
        replica = Member(
            peer.name,
            position=None if peer.kind in ("empty", "silent") else position,
            running=answers or peer.kind == "loading",
            answers=answers,
            heard=heard,
            unknown="it does not answer" if peer.kind == "silent" else "",
        )
        replicas.append(replica)
    return ShardSurvey("shard", primary, tuple(replicas))


@pytest.mark.parametrize("state", [state for state in STATES if state.deploy != "-"], ids=lambda state: state.text)
def test_a_deploy_agrees_wherever_the_guard_can_know(state: State) -> None:
    action, _, replica = state.guard.partition(" ")
    guards_choice = "p" if action == "lead" else replica
    leader = recover(survey_of(state)).leader.name
    assert leader == (guards_choice if state.deploy == "=" else state.deploy)
    assert guards_choice in ("", leader) or state.comment, "say what the guard can't know"


BREAKS = (
    (r"^ +[^ #(]+( \| \S+)*\) .*;;.*", ""),  # a case is forgotten
    (r"\[ [^]]* \]", "true"),
    (r"\[ [^]]* \]", "false"),
    (r"(?<=^        )echo (lead|follow|successor|unwatched|unsettled)", "echo wait"),
    (r"echo confirmed", "echo unsettled"),
    (r"(?<=^        )echo wait", "echo lead"),
    (r"if must_wait", "if ! must_wait"),
    (r"case \$standing in stopped.*", ""),
)


def broken_rules(function: str) -> Iterator[tuple[str, str]]:
    """The rule with one decision of this function broken, and the change in words."""
    begin = RULE.index(f"\n{function}() (")
    for pattern, replacement in BREAKS:
        for match in re.compile(pattern, re.MULTILINE).finditer(RULE, begin, RULE.index("\n)\n", begin)):
            line = RULE.count("\n", 0, match.start()) + 1
            yield RULE[: match.start()] + replacement + RULE[match.end() :], f"{line}: {match[0]} -> {replacement}"


@pytest.mark.parametrize("function", re.findall(r"(?m)^(\w+)\(\)", RULE))
@pytest.mark.sampled(3)
def test_the_table_notices_each_broken_decision(function: str) -> None:
    rules = [*broken_rules(function)]
    assert len(rules) >= 2
    assert [change for rule, change in rules if not first_mistake(rule, functions=[function])] == []
