"""`deploy/drift.py` on this machine as a user runs it: files, servers and services compared, and fixed by a deploy."""

from __future__ import annotations

import hashlib
import json
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from tests.kit.projects.environments import CANARY, client
from tests.kit.projects.local_cluster import Local, claimed

pytestmark = pytest.mark.engine


@pytest.fixture
def local(tmp_path: Path) -> Iterator[Local]:
    with claimed(tmp_path) as made:
        yield made


def drift(local: Local, code: int) -> list[dict[str, Any]]:
    """The rows of a run that ends with `code`, as its report has them."""
    done = local.run("drift")
    assert done.code == code, done
    assert CANARY not in done.out + done.err
    text = (local.directory / "reports" / "latest.json").read_text()
    assert json.dumps(CANARY)[1:-1] not in text
    page = json.loads(text)
    assert page["run"]["command"] == "drift"
    assert not page["run"]["changed"]
    rows: list[dict[str, Any]] = page["drift"]
    return rows


def short(rows: list[dict[str, Any]]) -> set[tuple[str, str, str, str]]:
    return {(r["truth"], r["subject"].rpartition(":")[2], Path(r["name"]).name, r["mend"]) for r in rows}


def fingerprints(local: Local) -> dict[str, str]:
    """Of all files of ours but those that servers write themselves, by path."""
    files = [p for p in local.base.rglob("*") if p.is_file() and not p.is_relative_to(local.base / "data")]
    return {
        str(p): f"{p.stat().st_mode} {hashlib.sha256(p.read_bytes()).hexdigest()}" for p in files if p.suffix != ".log"
    }


@pytest.mark.covers("`drift`")
def test_files_servers_and_services_are_compared_and_a_deploy_repairs_them(local: Local) -> None:
    assert local.run().proved
    assert drift(local, 0) == []
    one, two, three, four, five, six = local.ports

    client("127.0.0.1", one).config_set("cluster-node-timeout", "1234")
    client("127.0.0.1", two).config_set("maxmemory-policy", "allkeys-lru")
    client("127.0.0.1", two).execute_command("CONFIG", "REWRITE")
    edited = local.base / f"config/{local.name}/{three}.conf"
    edited.write_text(edited.read_text().replace("cluster-node-timeout 15000", "cluster-node-timeout 999") + "hz 77\n")
    (local.base / f"config/{local.name}/{four}.conf").chmod(0o644)
    (local.base / f"config/{local.name}/{five}.conf").unlink()
    control = local.base / f"prefix/{local.name}/shardwright-service"
    subprocess.run([str(control), "stop", str(six)], check=True, capture_output=True, timeout=60)
    before = fingerprints(local)

    rows = drift(local, 1)
    assert short(rows) == {
        ("server", str(one), "cluster-node-timeout", "live"),
        ("server", str(two), "maxmemory-policy", "person"),
        ("file", str(two), f"{two}.conf", "deploy"),
        ("file", str(two), "maxmemory-policy", "deploy"),
        ("file", str(three), "cluster-node-timeout", "deploy"),
        ("file", str(three), "hz", "deploy"),
        ("file", "here", f"{four}.conf", "deploy"),
        ("file", "here", f"{five}.conf", "deploy"),
        ("service", str(six), f"shardwright-{local.name}-{six}", "deploy"),
        ("cluster", str(six), "node silent", "deploy"),
    }
    (line,) = [r for r in rows if r["name"] == "cluster-node-timeout" and r["truth"] == "file"]
    assert (line["wanted"], line["found"]) == ("15000", "999")
    assert "at its next start" in line["hint"]
    assert fingerprints(local) == before, "drift changes nothing"

    client("127.0.0.1", two).config_set("maxmemory-policy", "noeviction")
    assert local.run().code == 0
    assert drift(local, 0) == []

    client("127.0.0.1", one).execute_command("CONFIG", "REWRITE")
    edited = local.base / f"config/{local.name}/{two}.conf"
    edited.write_text(edited.read_text() + "requirepass can4ry-of-somebody-else\n")
    rewritten, password = sorted(drift(local, 1), key=lambda row: str(row["subject"]))
    assert rewritten["code"] == "drift-file-rewritten", "nothing else differs in that file"
    found = [password[word] for word in ("name", "wanted", "found")]
    assert found == ["requirepass", "the cluster's", "another value"]
    for file in (local.directory / "reports").iterdir():
        assert "can4ry-of-somebody-else" not in file.read_text()
