"""Saves and reads plans: one JSON document that only its owner can read, written whole or not at all.

The file has no secrets, but the layout of a cluster is private. `checksum` covers everything else in the file. It
reveals a file that was cut short, damaged or edited by accident. It is not a signature: whoever can write the file can
also change the checksum.
"""

from __future__ import annotations

import json
import os
import shlex
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from shardwright.adapters import run_metadata
from shardwright.app.environment import Environment
from shardwright.errors import ApplyError, Problem, SpecError
from shardwright.members.replication.stale_plan import refuse_foreign_plan
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.plan import Plan
from shardwright.model.price import Price
from shardwright.model.saved_plan import SavedPlan, digest
from shardwright.report.plan_text import SCHEMA, plan_json
from shardwright.spec.local_files.regular_files import read_regular
from shardwright.whole_files import PRIVATE, write_whole

KIND = "shardwright-plan"
MOST_BYTES = 256 << 20


def write_plan(path: Path, environment: Environment, made: Plan, price: Price, basis: Mapping[str, Any]) -> None:
    """Write the plan to a file with mode 0600.

    Args:
        path: the file; an existing one is replaced.
        environment: the environment that the plan is for.
        made: the plan.
        price: what the plan costs.
        basis: what the plan was made from.

    Raises:
        ApplyError: ``plan-not-writable``.
    """
    document: dict[str, Any] = {
        "kind": KIND,
        "cluster": environment.spec.name,
        "spec": {"path": environment.name, "sha256": environment.sha256},
        "tool_version": run_metadata.tool_version(),
        "made": run_metadata.started(run_metadata.now()),
        "by": run_metadata.actor(),
        **plan_json(made, price),
        "basis": basis,
    }
    document["checksum"] = digest(document)
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        write_whole(path, json.dumps(document, indent=1) + "\n", PRIVATE)
    except OSError as error:
        raise ApplyError(
            "plan-not-writable",
            f"can't write {path}: {error.strerror or error}",
            hint="free space there, or name another file with --out",
        ) from error


def is_plan(path: Path) -> bool:
    """Return whether the file claims to be a plan of shardwright, even if it is damaged."""
    try:
        raw, _ = read_regular(path, MOST_BYTES)
    except (OSError, ValueError):
        return False
    return raw.lstrip().startswith(b"{") and f'"{KIND}"'.encode() in raw[:200]


def read_plan(path: Path) -> SavedPlan:
    """Read a plan from a file.

    Raises:
        SpecError: ``plan-unreadable``, ``plan-foreign``, ``plan-damaged``, ``plan-schema``.
    """
    try:
        raw, _ = read_regular(path, MOST_BYTES)
    except (OSError, ValueError) as error:
        reason = getattr(error, "strerror", None) or str(error)
        raise _refused(path, "plan-unreadable", reason, "a file that plan --out wrote") from error
    try:
        document = json.loads(raw)
    except (ValueError, RecursionError) as error:
        foreign = b'"shardwright-plan"' not in raw[:200]
        code, found = ("plan-foreign", "no JSON") if foreign else ("plan-damaged", f"JSON that ends early: {error}")
        raise _refused(path, code, found, "a file that plan --out wrote") from error
    if not isinstance(document, dict) or document.get("kind") != KIND:
        raise _refused(path, "plan-foreign", "JSON that is no plan of shardwright", "a file that plan --out wrote")
    if document.get("schema") != SCHEMA:
        found = f"schema {document.get('schema')}, of shardwright {document.get('tool_version')}"
        raise _refused(path, "plan-schema", found, f"schema {SCHEMA}, of shardwright {run_metadata.tool_version()}")
    if document.pop("checksum", "") != digest(document):
        raise _refused(
            path, "plan-damaged", "a checksum that does not match the content", "an unchanged file from plan --out"
        )
    try:
        return _saved(document)
    except (KeyError, TypeError) as error:
        raise _refused(path, "plan-damaged", f"no {error}", "an unchanged file from plan --out") from error


def load_saved_plan(path: Path, environment: Environment) -> SavedPlan:
    """Read a plan, and check that this version made it from this cluster.yml. Contacts no server.

    Raises:
        SpecError: see `read_plan`.
        PlanError: ``plan-of-another-cluster``, ``stale-plan``.
    """
    saved = read_plan(path)
    sha256, version = environment.sha256, run_metadata.tool_version()
    refuse_foreign_plan(saved, cluster=environment.spec.name, spec_sha256=sha256, tool_version=version)
    return saved


def _saved(document: Mapping[str, Any]) -> SavedPlan:
    return SavedPlan(
        cluster=str(document["cluster"]),
        spec_path=str(document["spec"]["path"]),
        spec_sha256=str(document["spec"]["sha256"]),
        tool_version=str(document["tool_version"]),
        made=str(document["made"]),
        fingerprint=str(document["fingerprint"]),
        basis=dict(document["basis"]),
        steps=tuple(str(step["text"]) for phase in document["phases"] for step in phase["steps"]),
    )


def _refused(path: Path, code: str, found: str, wanted: str) -> SpecError:
    """`plan --out` replaces its file, so the hint names `path` only if that is a plan or does not exist."""
    if is_plan(path) or not os.path.lexists(path):
        hint = f"make it again: shardwright plan {ENVIRONMENT} --out {shlex.quote(str(path))}"
    else:
        hint = f"name the file of a plan, or make one: shardwright plan {ENVIRONMENT} --out FILE"
    return SpecError([Problem(code, "", found, wanted, hint)], file=str(path))
