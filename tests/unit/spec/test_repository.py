"""`engine.repository` in `cluster.yml`, and the keys that it pins. gpg makes the keys and tells their fingerprints."""

from __future__ import annotations

import base64
import json
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from shardwright.engines import VersionRange
from shardwright.errors import SpecError
from shardwright.model.signing_keys import SigningKeys
from shardwright.platforms.hosts.repository.changes import choose
from shardwright.platforms.hosts.repository.channel import channel_for, source_line
from shardwright.platforms.hosts.state.model import HostState
from shardwright.spec.load import loads

PIN = "AB" * 20
OWN = {"url": "https://example.com/apt", "key": "https://example.com/key", "fingerprint": PIN}
VALKEY = {"product": "valkey", "version": "8.1", "repository": "valkey"}


def repository(directory: Path | None = None, **engine):
    spec = {
        "name": "cache",
        "engine": {"product": "redis", **engine},
        "spread": "none",
        "hosts": [{"name": "a", "address": "10.0.0.1", "instances": 6}],
        "security": {"password": {"env": "PASSWORD"}},
    }
    return loads(json.dumps(spec, indent=1), directory=directory, passwords=False)[0].engine.repository


def codes(directory: Path | None = None, **engine) -> list[str]:
    with pytest.raises(SpecError) as raised:
        repository(directory, **engine)
    assert "secret" not in str(raised.value)
    return [problem.code for problem in raised.value.problems]


@pytest.mark.parametrize(
    ("engine", "system", "line"),
    [
        ({"repository": "redis"}, "ubuntu 24.04 noble", "https://packages.redis.io/deb noble main"),
        ({"repository": "redis"}, "rhel 10.1 ", "https://packages.redis.io/rpm/rockylinux10"),
        (VALKEY, "debian 13 trixie", "https://download.valkey.io/packaging/valkey-8.1/deb/debian13 $(ARCH)/"),
        (VALKEY, "rhel 9.6 ", "https://download.valkey.io/packaging/valkey-8.1/rpm/el9/$basearch"),
        (VALKEY, "amzn 2023 ", "https://download.valkey.io/packaging/valkey-8.1/rpm/amzn2023/$basearch"),
        (
            {"repository": {"name": "redis", "url": "http://m:81/r/"}},
            "debian 12 bookworm",
            "http://m:81/r/deb bookworm main",
        ),
        (
            {"repository": OWN | {"suite": "x-{codename}", "component": "db"}},
            "debian 12 bookworm",
            "https://example.com/apt x-bookworm db",
        ),
    ],
)
def test_each_system_gets_the_address_that_the_publisher_documents(engine, system: str, line: str) -> None:
    name, version, codename = system.split(" ")
    state = HostState(os_id=name, os_like="" if codename else "fedora", release=(version, codename))
    assert source_line(channel_for(repository(**engine), state)) == line


def test_a_fingerprint_may_be_written_as_gpg_prints_it() -> None:
    written = "abab abab abab abab abab  abab abab abab abab abab"
    assert repository(repository=OWN | {"fingerprint": [written, f"0x{PIN}"]}).apt.fingerprints == (PIN, PIN)


@pytest.mark.parametrize(
    ("engine", "code"),
    [
        ({"repository": "reddis"}, "unknown-word"),
        ({"repository": "https://example.com/apt"}, "field-missing"),
        ({"repository": {}}, "field-missing"),
        ({"repository": ["redis"]}, "wrong-type"),
        (VALKEY | {"version": "any"}, "repository-needs-series"),
        (VALKEY | {"version": ">=8.0,<9"}, "repository-needs-series"),
        (VALKEY | {"product": "redis", "version": "8.0"}, "repository-conflict"),
        ({"product": "bundled", "repository": OWN}, "repository-conflict"),
        ({"suite": "stable", "repository": "redis"}, "repository-conflict"),
        ({"repository": OWN | {"suite": "./", "component": "main"}}, "repository-conflict"),
        ({"repository": OWN | {"url": "https://me:secret@example.com"}}, "repository-malformed"),
        ({"repository": OWN | {"url": "https://example.com/a b"}}, "repository-malformed"),
        ({"repository": OWN | {"url": "https://example.com/\ngpgcheck=0"}}, "repository-malformed"),
        ({"repository": OWN | {"url": "https://example.com/{release}"}}, "repository-malformed"),
        ({"repository": OWN | {"suite": "stable main"}}, "repository-malformed"),
        ({"repository": OWN | {"fingerprint": PIN[:16]}}, "repository-malformed"),
        ({"repository": OWN | {"fingerprint": "54318FA4052D1E61A6B6F7BB5F4349D6BF53AA0C"}}, "repository-key-revoked"),
        ({"repository": OWN | {"key": "none.asc"}}, "repository-key-unreadable"),
    ],
)
def test_bad_input_is_refused(engine, code: str) -> None:
    assert codes(**engine) == [code]


@pytest.mark.parametrize(
    ("wanted", "installed", "chosen"),
    [
        ("any", "", "6:8.10.0-1"),
        ("8.2", "", "6:8.2.10-10"),
        ("any", "6:8.2.9-1", "6:8.2.9-1"),
        ("any", "5:8.2.1-1~deb13", "6:8.2.10-10"),
        ("any", "5:7.0.15-1", "6:8.10.0-1"),
        (">=8.2.10", "6:8.2.9-1", "6:8.10.0-1"),
        ("9.0.0-rc1", "", "6:9.0.0~rc1-1"),
        ("7.4", "", ""),
    ],
)
def test_the_newest_release_is_chosen_unless_the_installed_one_fits(wanted: str, installed: str, chosen: str) -> None:
    offered = ["6:8.2.9-1", "6:8.2.10-10", "6:8.2.10-9", "6:8.10.0-1", "6:9.0.0~rc1-1", "nightly"]
    assert choose(offered, VersionRange.parse(wanted), installed) == chosen


@pytest.fixture(scope="module")
def gpg() -> Iterator:
    """Runs gpg with two keys. The first has a subkey, and packets with long headers."""
    if not shutil.which("gpg-agent"):
        pytest.skip("keys are made with gnupg")
    with tempfile.TemporaryDirectory(dir="/tmp") as home:

        def run(*words: str, stdin: bytes = b"") -> bytes:
            command = ["gpg", "--homedir", home, "--batch", "--passphrase", "", "--pinentry-mode", "loopback", *words]
            return subprocess.run(command, input=stdin, capture_output=True, check=True, timeout=120).stdout

        try:
            run("--quick-generate-key", "first", "rsa2048", "sign", "never")
            run("--quick-add-key", fingerprint_of(run, "first"), "ed25519", "sign", "never")
            run("--quick-generate-key", "second", "ed25519", "sign", "never")
            yield run
        finally:
            subprocess.run(["gpgconf", "--homedir", home, "--kill", "all"], check=True, timeout=60)


def fingerprint_of(gpg, name: str) -> str:
    rows = gpg("--with-colons", "--list-keys", name).decode().splitlines()
    return next(row.split(":")[9] for row in rows if row.startswith("fpr:"))  # codespell:ignore


def test_every_primary_key_of_a_file_is_found(gpg) -> None:
    both = fingerprint_of(gpg, "first"), fingerprint_of(gpg, "second")
    blocks = gpg("--armor", "--comment", "text", "--export", "first") + gpg("--armor", "--export", "second")
    for content in (
        gpg("--export"),
        gpg("--armor", "--export"),
        blocks,
        b"Our keys:\n" + blocks.replace(b"\n", b"\r\n"),
    ):
        keys = SigningKeys.parse(content)
        assert keys.fingerprints == both
        assert base64.b64decode(keys.packets) == gpg("--dearmor", stdin=keys.armored.encode()) == gpg("--export")


def test_a_key_file_must_hold_only_pinned_public_keys(gpg, tmp_path: Path) -> None:
    pinned = OWN | {"key": "key", "fingerprint": fingerprint_of(gpg, "first")}
    first = gpg("--export", "first")
    for content, code in [
        (gpg("--export", "second"), "repository-key-differs"),
        (gpg("--export"), "repository-key-differs"),
        (first + gpg("--export-secret-keys", "second"), "repository-key-unreadable"),
        (first[:-1], "repository-key-unreadable"),
        (b"<html>Not found</html>", "repository-key-unreadable"),
        (b"", "repository-key-unreadable"),
    ]:
        (tmp_path / "key").write_bytes(content)
        assert codes(tmp_path, repository=pinned) == [code]
    (tmp_path / "key").write_bytes(first)
    assert repository(tmp_path, repository=pinned).dnf.key.fingerprints == (pinned["fingerprint"],)
