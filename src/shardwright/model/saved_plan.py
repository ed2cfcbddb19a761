"""`SavedPlan`: a plan that was saved for review and can be applied later. Holds no secrets."""

from __future__ import annotations

import hashlib
import json
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any


@dataclass(frozen=True, slots=True)
class SavedPlan:
    """A saved plan, with everything that must be unchanged when it is applied.

    Attributes:
        cluster: the cluster's name.
        spec_path, spec_sha256: path of `cluster.yml` as given on the command line, and SHA-256 of the file.
        tool_version: version of shardwright.
        made: ISO 8601 in UTC.
        fingerprint: fingerprint of the topology and state that the plan is based on.
        basis: the values behind the fingerprint (`modes.cluster.plan.fingerprint.basis`), to say what differs.
        steps: all steps in words, in order.
    """

    cluster: str
    spec_path: str
    spec_sha256: str
    tool_version: str
    made: str
    fingerprint: str
    basis: Mapping[str, Any]
    steps: tuple[str, ...]

    @property
    def restarts(self) -> frozenset[str]:
        """The names of the nodes that the plan restarts."""
        return frozenset(step.split()[1].removesuffix(":") for step in self.steps if step.startswith("restart "))


def digest(value: object) -> str:
    """The sha256 of JSON values, in hexadecimal. The order of names does not matter."""
    return hashlib.sha256(json.dumps(value, sort_keys=True, separators=(",", ":")).encode()).hexdigest()
