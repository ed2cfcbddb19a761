"""Hints can be typed as they stand: commands and options exist, and doing what a hint says solves the problem."""

from __future__ import annotations

import re
import subprocess
import sys
from functools import cache

import click
import pytest
from tests.unit.report.printed_texts import FILLED, PACKAGE, ROOT, Text, commands, hints, source_hints, texts
from tests.unit.report.typed_commands import PROSE, refusal

from shardwright.app.options.run_options import CONSENTS
from shardwright.app.options.table import OPTIONS
from shardwright.app.project.documentation import page
from shardwright.errors import Problem, SpecError
from shardwright.frontends.cli import main
from shardwright.report.codes import catalogue
from shardwright.spec.load import loads

FOREIGN = {
    "--from-file",
    "--memkeys",  # redis-cli
    *("--ask-become-pass", "--check", "--tags", "--list"),  # ansible
    *("--force-reinstall", "--no-build-isolation", "--no-deps", "--only-binary", "--platform"),  # pip
    *("--find-links", "--no-index", "--wheel-dir", "--python"),  # pip, uv
    *(
        "--cached",
        "--show-labels",
        "--cluster",
        "--cluster-use-empty-masters",
        "--rdb",
        "--fix",
        "--now",
        "--ulimit",
    ),  # git, redis-cli, redis-check-aof, systemctl, docker
}
"""Options of other programs that texts name."""
ENV = {"SHARDWRIGHT_PASSWORD": "correct horse battery staple"}


def test_commands_that_texts_name_can_be_typed() -> None:
    said = [(text, words) for text in texts() for words in commands("shardwright", text.words) if words[0] not in PROSE]
    assert len(said) > 60
    wrong = [(text.place, words, why) for text, words in said if (why := refusal(main, words, text))]
    assert wrong == []


AT_NIGHT = """
    data-dir-unmarked data-directory-deleted keys-flushed keys-lost majority-lost no-shard-left passwords-not-told
    persistence-failing primary-unclear restart-failed restore-incomplete restore-needs-password restore-not-empty
    restore-unfinished sentinel-no-quorum shard-silent shard-without-primary slot-owner-missing storage-silent
    stray-keys writes-accepted-twice writes-refused
"""
"""The codes of recovery, lost data and failed starts."""
ENDS_IN_COMMAND = re.compile(
    r"(?:(?:^|[:;] +)(?:shardwright|kubectl|ACL|cat|kill|timeout) |--(?:data|allow) )(?:\S+ )*\S+$"
)


def test_the_hints_of_an_outage_end_in_a_command() -> None:
    hints = [hint for hint in source_hints() if hint.place in AT_NIGHT.split()]
    # The end of some is made at run time. The tests that follow those hints find a command there.
    known = [hint for hint in hints if not re.search(rf"(?:^|\n|, |:  ){FILLED}$", hint.words)]
    assert {hint.place for hint in known} == set(AT_NIGHT.split())
    assert [hint for hint in known if not ENDS_IN_COMMAND.search(hint.words.splitlines()[-1])] == []


EXPLAINED = re.compile(r"shardwright explain ([a-z-]+)(?:: ([A-Z][^.:;]+))?")
"""A code, or a page and a title in it."""


@cache
def pyinfra_options() -> frozenset[str]:
    """Those of pyinfra itself, asked in a process of its own: an import would patch the sockets and threads of this one."""
    words = [sys.executable, "-m", "pyinfra", "--help"]
    done = subprocess.run(words, capture_output=True, text=True, timeout=120, check=True)
    return frozenset(re.findall(r"(?<!\S)--?[a-z][a-z-]*", done.stdout))


def test_runs_of_pyinfra_that_texts_name_can_be_typed() -> None:
    runs = [words for text in texts() for words in commands("pyinfra", text.words) if "-y" in words]
    assert runs
    assert {word for words in runs for word in words if word.startswith("-")} - pyinfra_options() == set()
    assert {words[-2].rpartition("/")[2] for words in runs} == {"inventory.py"}
    scripts = {name for text in texts() for name in re.findall(r"\bdeploy/([a-z_]+\.py)", text.words)}
    assert scripts == {"cluster.py"}  # a new project has no other


def options(command: click.Command) -> set[str]:
    """All options of a command and of those in it."""
    own = {option for parameter in command.params for option in parameter.opts}
    return own.union(*map(options, command.commands.values())) if isinstance(command, click.Group) else own


def test_options_that_texts_name_exist() -> None:
    sentences = [text for text in texts() if " " in text.words]
    named = {(text.place, option) for text in sentences for option in re.findall(r"(?<!\S)--[a-z][a-z-]+", text.words)}
    known = options(main) | pyinfra_options() | FOREIGN
    assert len(named) > 60
    assert {(place, option) for place, option in named if option not in known} == set()


def test_data_and_hazards_that_texts_name_are_known() -> None:
    data = {name for text in texts() for name in re.findall(r"--data ([a-z_]+)=", text.words)}
    assert len(data) > 7
    assert data - OPTIONS.keys() == set()
    hazards = {name for text in texts() for name in re.findall(r"(?:--allow |\ballow=)([a-z][a-z-]+)", text.words)}
    assert len(hazards) > 12
    assert hazards - CONSENTS == set()


def test_codes_and_pages_that_texts_name_exist() -> None:
    assert [text for text in texts() if re.search(r"\bdocs/[\w/-]+\.\w+", text.words)] == []  # users have no such files
    named = {found for text in texts() for found in EXPLAINED.findall(text.words)}
    pages = {name: title for name, title in named if name not in catalogue()}
    assert len(pages) > 5
    for name, title in pages.items():
        assert f"# {title}" in (page(name) or ""), (name, title)


def mistake(text: str) -> Problem | None:
    """The only mistake of a cluster.yml."""
    try:
        loads(text, env=ENV)
    except SpecError as error:
        (problem,) = error.problems
        return problem
    return None


def obeyed(text: str, problem: Problem) -> str:
    """The file after somebody has done what the hint says, word for word, on the line of the problem."""
    lines = text.splitlines()
    line = lines[problem.line - 1]
    if meant := re.match(r"did you mean (\S+)\?", problem.hint):
        wrong = problem.found.strip("\"'")
        lines[problem.line - 1] = line.replace(wrong, meant[1], 1)
    else:
        written = re.search(r"(?:^|or )write +(.*?)(?:, with.*|  and .*)?$", problem.hint)
        assert written, problem.hint
        key = problem.path.rpartition(".")[2]
        value = written[1].removeprefix(f"{key}: ")
        lines[problem.line - 1] = re.sub(
            rf"\b{key}: (\{{.*\}}|\"[^\"]*\"|[^,}}#]*[^,}}# ])", f"{key}: {value}", line, count=1
        )
    return "\n".join(lines)


@pytest.mark.parametrize(
    ("right", "wrong", "code"),
    [
        ("name: staging", "name: Staging Cluster", "name-malformed"),
        ("product: valkey", "product: valky", "unknown-word"),
        ("replicas: 1", "replcas: 1", "unknown-key"),
        ("shards: 3", 'shards: "3 "', "wrong-type"),
        ("spread: zone", "spread: zoen", "unknown-word"),
        ("zone: b,", "zone: a,", "spread-infeasible"),
        ("maxmemory: 1gb", "maxmemroy: 1gb", "setting-unknown"),
        ('lazyfree-lazy-eviction: "yes"', "lazyfree-lazy-eviction: true", "setting-truth-value"),
        ("password: {env: SHARDWRIGHT_PASSWORD}", "password: hunter2hunter2", "password-literal"),
        ("address: 10.20.1.11", "address: '::ffff:10.20.1.11'", "address-mapped"),
    ],
)
def test_doing_what_the_hint_says_repairs_the_file(right: str, wrong: str, code: str) -> None:
    good = (ROOT / "inventories/staging/cluster.yml").read_text(encoding="utf-8")
    bad = good.replace(right, wrong)
    problem = mistake(bad)
    assert problem is not None
    assert problem.code == code
    assert mistake(obeyed(bad, problem)) is None


def test_no_text_recommends_an_engine_that_lacks_security_fixes() -> None:
    """The bundled engine lacks them for most of the time, and so does any exact version, sooner or later."""
    advice = re.compile(r'engine: bundled|version: "(7\.0|\d+\.\d+\.\d+)"')
    scripts = [Text(file.name, file.read_text(encoding="utf-8")) for file in PACKAGE.rglob("*.sh")]
    said = {text.place for text in (*hints(), *scripts) if advice.search(text.words)}
    assert said == {"bundle-not-bundled"}  # it says what the field `bundles` needs
