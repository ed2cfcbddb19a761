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
from shardwright.model.input_limits import PLAN_BYTES
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.plan import Plan
from shardwright.model.price import Price
from shardwright.model.saved_plan import SavedPlan, digest
from shardwright.model.stored_json import Stored
from shardwright.report.plan_text import SCHEMA, plan_json
from shardwright.spec.local_files.file_access import is_readable_file
from shardwright.spec.local_files.regular_files import encoding_of, read_regular
from shardwright.whole_files import PRIVATE, write_whole

KIND = "shardwright-plan"
_CLAIM = f'"{KIND}"'.encode()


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
    text = _with_checksum(document, indent=1)
    if len(text) > PLAN_BYTES:
        # A removal may have a million steps. A run needs only their texts.
        for phase in document["phases"]:
            phase["steps"] = [{"text": step["text"]} for step in phase["steps"]]
        text = _with_checksum(document, indent=None)
    if len(text) > PLAN_BYTES:
        found = f"the plan has {len(text):,} bytes, but a saved plan may have at most {PLAN_BYTES:,}"
        hint = "remove fewer servers at a time, or deploy without a saved plan"
        raise ApplyError("plan-not-writable", found, hint=hint)
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        write_whole(path, text, PRIVATE)
    except OSError as error:
        raise ApplyError(
            "plan-not-writable",
            f"can't write {path}: {error.strerror or error}",
            hint="free space there, or name another file with --out",
        ) from error


def _with_checksum(document: dict[str, Any], indent: int | None) -> str:
    return json.dumps(document | {"checksum": digest(document)}, indent=indent) + "\n"


def is_plan(path: Path) -> bool:
    """Return whether the file claims to be a plan of shardwright, even if it is damaged."""
    if not is_readable_file(path):
        return False
    try:
        with path.open("rb") as file:
            start = file.read(200)
    except OSError:
        return False
    return start.lstrip().startswith(b"{") and _CLAIM in start


def read_plan(path: Path) -> SavedPlan:
    """Read a plan from a file.

    Raises:
        SpecError: ``plan-unreadable``, ``plan-foreign``, ``plan-damaged``, ``plan-schema``.
    """
    try:
        raw, _ = read_regular(path, PLAN_BYTES)
    except (OSError, ValueError) as error:
        reason = getattr(error, "strerror", None) or str(error)
        raise _refused(path, "plan-unreadable", reason, "a file that plan --out wrote") from error
    if encoding_of(raw) == "utf-8" and _CLAIM not in raw:  # a large file of another kind need not be parsed
        raise _refused(path, "plan-foreign", "no plan of shardwright", "a file that plan --out wrote")
    try:
        return _saved(path, Stored.parse(raw))
    except (ValueError, RecursionError) as error:  # the checksum needs more of the stack than the parser
        code = "plan-damaged" if is_plan(path) else "plan-foreign"
        raise _refused(path, code, str(error), "an unchanged file from plan --out") from error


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


def _saved(path: Path, document: Stored) -> SavedPlan:
    if document.get("kind", None).value != KIND:
        raise _refused(path, "plan-foreign", "no plan of shardwright", "a file that plan --out wrote")
    schema, version = document["schema"].integer, document["tool_version"].text
    if schema != SCHEMA:
        found = f"schema {schema}, of shardwright {version[:60]}"
        raise _refused(path, "plan-schema", found, f"schema {SCHEMA}, of shardwright {run_metadata.tool_version()}")
    if document.mapping.pop("checksum", "") != digest(document.mapping):
        found = "a checksum that does not match the content"
        raise _refused(path, "plan-damaged", found, "an unchanged file from plan --out")
    return SavedPlan(
        cluster=document["cluster"].text,
        spec_path=document["spec"]["path"].text,
        spec_sha256=document["spec"]["sha256"].text,
        tool_version=version,
        made=document["made"].text,
        fingerprint=document["fingerprint"].text,
        basis=document["basis"].mapping,
        steps=tuple(step["text"].text for phase in document["phases"] for step in phase["steps"]),
    )


def _refused(path: Path, code: str, found: str, wanted: str) -> SpecError:
    """`plan --out` replaces its file, so the hint names `path` only if that is a plan or does not exist."""
    if is_plan(path) or not os.path.lexists(path):
        hint = f"make it again: shardwright plan {ENVIRONMENT} --out {shlex.quote(str(path))}"
    else:
        hint = f"name the file of a plan, or make one: shardwright plan {ENVIRONMENT} --out FILE"
    return SpecError([Problem(code, "", found, wanted, hint)], file=str(path))
