"""Reads the table of lasting failures in clients.md, so that tests can compare it with verdicts."""

import itertools
import re

from tests.docs.pages import ROOT, section
from tests.kit.clients import LIBRARIES

LIBRARY_NAMES = {"Jedis": "jedis", "Lettuce 7": "lettuce", "Lettuce 6": "lettuce-6"}
"""Where the manual differs from the kit."""
WORKLOAD_NAMES = {
    "plain calls": "plain",
    "pipelines": "pipelines",
    "transactions": "transactions",
    "scripts by hash": "scripts",
    "pub/sub": "pubsub",
    "sharded pub/sub": "sharded",
    "blocking reads": "blocking",
    "reads from replicas": "replicas",
}
CLIENT_NAMES = {"cluster": "cluster", "Sentinels": "sentinel", "haproxy": "plain"}
SILENCE = "no news on"


def documented_failures(with_rare=True):
    """For each operation, library, kind of client and workload: the texts of which its error has one."""
    text = section(
        (ROOT / "docs/start/clients.md").read_text(encoding="utf-8"), "What needs a restart of the application"
    )
    rows = [line.strip("| ").split(" | ") for line in text.splitlines() if line.startswith("| ")]
    failures = {}
    for *cells, effect in rows[1:]:
        libraries, workloads, clients, operations = (cell.split(", ") for cell in cells)
        libraries = LIBRARIES if libraries == ["all"] else [LIBRARY_NAMES.get(name, name) for name in libraries]
        errors = [SILENCE] if "silence" in effect else re.findall("`(.+?)`", effect)
        if effect.startswith(("rarely", "sometimes")) and not with_rare:
            continue
        workloads = WORKLOAD_NAMES if workloads == ["all"] else workloads
        for operation, library, client, workload in itertools.product(operations, libraries, clients, workloads):
            key = operation, library, CLIENT_NAMES[client], WORKLOAD_NAMES[workload]
            failures.setdefault(key, []).extend(errors)
    return failures


def differences(verdict, operation):
    """Where the verdict and the table disagree, in words."""
    documented = {key[1:]: errors for key, errors in documented_failures().items() if key[0] == operation}
    lines, failed = [], set()
    for failure in verdict.failures:
        subject = failure.library, failure.client, failure.workload
        failed.add(subject)
        if failure.kind == "new" or not any(error in failure.error for error in documented.get(subject, ())):
            lines.append(f"{operation}: clients.md lacks: {failure}")
    certain = {key[1:] for key in documented_failures(with_rare=False) if key[0] == operation}
    for subject in sorted((certain & verdict.judged) - failed):
        lines.append(f"{operation}: clients.md lists {subject}, which works")
    return lines
