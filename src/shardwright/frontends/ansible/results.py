"""The result of a task for Ansible: a plain mapping. For an error, `msg` has everything that a reader needs.

Imports no Ansible. Every error is `failed`, also that of a host that is down. Ansible ends a playbook only if it counts
exactly one failure for each host of a play. Under `any_errors_fatal`, it counts an `unreachable` host twice, and goes on.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from shardwright.errors import ShardwrightError
from shardwright.model.option_words import for_ansible
from shardwright.report.output import shown_crashes, shown_values

Result = dict[str, Any]


def run_task(work: Callable[[], Result]) -> Result:
    """The result of `work`, or of the error that it raises."""
    with shown_crashes():
        try:
            return shown_values(work())
        except ShardwrightError as error:
            return shown_values(failed(error))


def brief(result: Result) -> Result:
    """A failed result without the text that the play has already printed."""
    kept = {name: result[name] for name in ("changed", "failed", "code", "exit_code") if name in result}
    return kept | {"msg": f"[{result['code']}] see the {'report' if 'verdict' in result else 'error'} above"}


def outside() -> Result:
    """The result for hosts that are not in the cluster."""
    return {"changed": False, "skipped": True, "msg": "not a host of the cluster"}


def failed(error: ShardwrightError) -> Result:
    """The result for an error: the whole text in `msg`, and its parts for tests in playbooks."""
    error.reword(for_ansible)
    parts: Result = {"code": error.code, "hint": error.hint, "exit_code": error.exit_code}
    parts |= {"changed_hosts": sorted(error.changed_hosts), "failed_hosts": _failed_hosts(error)}
    return {"failed": True, "changed": bool(error.changes), "msg": str(error), **parts}


def _failed_hosts(error: ShardwrightError) -> dict[str, str]:
    """The code of the first error on each host that has one."""
    codes: dict[str, str] = {}
    for part in error.parts:
        if part.host:
            codes.setdefault(part.host, part.code)
    return codes
