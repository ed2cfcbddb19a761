"""What a plan says of the engine's version, from the answers of package managers."""

from __future__ import annotations

import os
import re
import subprocess
from dataclasses import replace
from pathlib import Path

import pytest
from tests.kit.lab.stand_in import SYSTEMS
from tests.kit.projects.environments import ROOT

from shardwright.engines.systems import releases_of, systems
from shardwright.platforms.hosts.blueprint.model import Blueprint
from shardwright.platforms.hosts.changes.change_script import batch_script
from shardwright.platforms.hosts.changes.plan import changes, engine_fits
from shardwright.platforms.hosts.state.host_questions import engine_bounds, offers_script
from shardwright.platforms.hosts.state.model import HostState
from shardwright.platforms.hosts.state.offers import offer_refusals
from shardwright.platforms.hosts.state.parse import parse, with_offers
from shardwright.spec.load import loads

MAKER = "repository: redis}"


def host(system: str, *lines: str) -> HostState:
    name, like, version, title, _ = SYSTEMS[system]
    return with_offers(parse([f"os\t{name}\t{like}\t{title}", f"release\t{version}", *lines]), lines)


def wanting(blueprint: Blueprint, versions: str) -> Blueprint:
    return replace(blueprint, engine=replace(blueprint.engine, versions=versions))


@pytest.mark.parametrize(
    ("state", "text"),
    [
        (host("ubuntu-26.04", "coming\t5:8.0.5-1ubuntu0.1"), "install redis-server redis-tools (Redis 8.0.5)"),
        (
            host("rocky-9", "coming\t0:7.0.12-2.module+el9.3.0+21263+4e58afe8\tredis:7"),
            "install redis (Redis 7.0.12, with the module stream redis:7)",
        ),
        (
            host("alma-9", "no-offer\tbusy"),
            "install redis (version unknown: dnf is busy or slow; "
            "expected: Redis 7.2 (AppStream since 9.5, module stream redis:7))",
        ),
        (host("alma-10", "no-offer\tbusy"), "install redis (version unknown: dnf is busy or slow)"),
    ],
)
def test_the_plan_names_the_version(blueprint: Blueprint, state: HostState, text: str) -> None:
    assert changes(blueprint, state).changes[0].text == text
    assert list(offer_refusals("h1", blueprint.engine, ("redis",), state)) == []


@pytest.mark.parametrize(
    ("state", "versions", "code", "ways", "no_ways"),
    [
        (host("ubuntu-22.04", "no-offer\tversion", "offer\t5:6.0.16-1"), "any", "engine-not-offered", [MAKER], ["6.0"]),
        (host("ubuntu-24.04", "no-offer\tversion"), "any", "engine-not-offered", [MAKER], ["Redis 7.0"]),
        (
            host("rhel-9", "no-offer\tversion"),
            "any",
            "engine-not-offered",
            ["enable the repository with Redis 7.2"],
            [],
        ),
        (host("ubuntu-24.04", "no-offer\tversion"), "8.0", "engine-not-offered", [f'"8.2", {MAKER}'], ['"8.0"']),
        (host("ubuntu-24.04", "no-offer\tversion"), "8.2.1", "engine-not-offered", [f'"8.2", {MAKER}'], ["8.2.1"]),
        (host("rhel-9", "no-offer\tversion", "offer\t0:7.2.7-1"), "8.2", "engine-not-offered", [MAKER], ['"7.2"']),
        (host("ubuntu-24.04", "no-offer\tversion"), "8.2", "engine-not-offered", ["Valkey 7.2"], ["enable"]),
        (host("amazon-2023", "no-offer\tversion"), "any", "engine-not-offered", ["engine: valkey"], ["redis6", MAKER]),
        (host("rhel-9", "no-offer\tversion\tno mirror"), "any", "dnf-failed", ["/etc/yum.repos.d"], []),
        (
            host("rhel-9", "no-offer\tversion\tno mirror", "offer\t0:7.2.17-1"),
            "8.2",
            "engine-not-offered",
            ['"7.2"'],
            [],
        ),
        (host("rhel-9", "no-offer\tmanager"), "8.2", "os-unsupported", ["install dnf"], []),
        (host("rhel-9", "no-offer\tversion"), "7.4", "engine-not-offered", [], ["repository: redis"]),
    ],
)
def test_a_refusal_says_what_would_work(
    blueprint: Blueprint, state: HostState, versions: str, code: str, ways: list[str], no_ways: list[str]
) -> None:
    (error,) = offer_refusals("h1", wanting(blueprint, versions).engine, ("redis",), state)
    assert error.code == code
    assert [way for way in (*ways, "shardwright explain engines") if way not in error.hint] == []
    assert [way for way in no_ways if way in error.hint] == []


@pytest.mark.parametrize(("product", "versions"), [("redis", "8.2"), ("valkey", "any"), ("valkey", ">=8.0,<9")])
def test_the_makers_repository_in_a_hint_is_a_valid_engine(blueprint: Blueprint, product: str, versions: str) -> None:
    engine = replace(blueprint.engine, product=product, versions=versions)
    (error,) = offer_refusals("h1", engine, (product,), host("ubuntu-22.04", "no-offer\tversion"))
    (advice,) = re.findall(r"engine: \{[^}]*repository[^}]*\}", error.hint)
    rest = "name: x\nmode: standalone\nhosts: [{name: a, address: 127.0.0.1, connect: '@local'}]\n"
    assert loads(f"{rest}{advice}\n")[0].engine.repository.name == product


def test_no_hint_advises_valkeys_repository_for_a_system_that_it_may_lack(blueprint: Blueprint) -> None:
    engine = replace(blueprint.engine, product="valkey", versions="9.1")
    for system, is_advised in (("ubuntu-24.04", True), ("ubuntu-26.04", False)):
        (error,) = offer_refusals("h1", engine, ("valkey",), host(system, "no-offer\tversion"))
        assert ("repository: valkey" in error.hint) is is_advised


def test_apk_is_asked_for_its_version_and_told_to_install_it(blueprint: Blueprint, tmp_path: Path) -> None:
    """The lab has no apk. This one prints a search as apk-tools 3.0 does, and notes what it should add."""
    apk = tmp_path / "apk"
    apk.write_text(f'#!/bin/sh\ncase $1 in add) echo "$@" >{tmp_path}/added ;; *) echo redis-7.2.9-r0 ;; esac\n')
    apk.chmod(0o755)

    def run(script: str) -> list[str]:
        environ = {"PATH": f"{tmp_path}:{os.environ['PATH']}"}
        words = ["sh", "-c", script, "sh", tmp_path]
        return subprocess.run(words, env=environ, capture_output=True, text=True, timeout=60).stdout.splitlines()

    def asked(wanted: Blueprint) -> HostState:
        return with_offers(parse(["os\talpine\t\tAlpine"]), run(offers_script(wanted.engine, "alpine", ("redis",), 50)))

    newer, anything = wanting(blueprint, "8.2"), wanting(blueprint, "any")
    (error,) = offer_refusals("h1", newer.engine, ("redis",), asked(newer))
    assert (error.code, "apk offers redis 7.2.9-r0" in error.message) == ("engine-not-offered", True)
    install = changes(anything, asked(anything)).changes[0]
    assert install.text == "install redis (Redis 7.2.9)"
    run(batch_script([install], anything, "alpine", ":", lock_wait=5))
    assert (tmp_path / "added").read_text().split()[-1] == "redis>=7.2.9-r0"


def test_any_version_is_not_one_that_is_too_old(blueprint: Blueprint) -> None:
    anything = wanting(blueprint, "any")
    assert not engine_fits(anything, host("rocky-9", "engine\tRedis server v=6.2.7 sha=0"))
    assert engine_fits(anything, host("rocky-9", "engine\tRedis server v=7.0.12 sha=0"))
    assert engine_bounds(wanting(blueprint, "<8").engine) == "ge 7.0.0 lt 8.0.0"


def test_each_system_of_the_lab_is_known_and_the_manual_has_its_versions() -> None:
    assert [name for name, (os_id, _, version, *_) in SYSTEMS.items() if not releases_of(os_id, version)] == []
    assert releases_of("rocky", "90") == ()
    page = (ROOT / "docs/hosts/systems.md").read_text(encoding="utf-8")
    for system in systems():
        row = next(line for line in page.splitlines() if line.startswith(f"| {system.title} |"))
        for product, cell in zip(("redis", "valkey"), row.split("|")[2:4], strict=True):
            known = [release.number for release in system.releases if release.product == product]
            assert re.findall(r"\*\*(.*?)\*\*", cell) == known, system.title
