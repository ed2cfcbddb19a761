"""Divides the result of a run on the whole cluster among the hosts of a play. Imports no Ansible.

Ansible counts a task with `run_once` for the first host of the play, whichever host was changed or is off. So a role's
task reports neither, and keeps a share for each host. The role's next task returns that share on its host.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from typing import Any

from shardwright.frontends.ansible.results import Result


def shares(whole: Result, names: Mapping[str, str], reporting: Sequence[str]) -> dict[str, Result]:
    """The share of each host that has one. A change or a failure is never lost: some host always has it.

    Args:
        whole: the result of the run. Its `changed_hosts` and `failed_hosts` name hosts as the spec does.
        names: the inventory's name for each host of the spec that it has.
        reporting: the hosts that will run the next task, as the inventory names them.
    """
    members = {name: host for name, host in names.items() if host in reporting}
    # What concerns no single host concerns the cluster. A play on localhost has no host of the cluster.
    cluster = [*members.values()] or [reporting[0]]
    changed: list[str] = []
    if whole.get("changed"):  # in a deploy in parts, `changed_hosts` also has what earlier tasks have reported
        changed = [members[name] for name in whole.get("changed_hosts", ()) if name in members] or cluster
    result: dict[str, Result] = {host: {"changed": True} for host in changed}
    if not whole.get("failed"):
        return result
    codes = {members[name]: code for name, code in whole.get("failed_hosts", {}).items() if name in members}
    for host, code in (codes or dict.fromkeys(cluster, whole["code"])).items():
        result[host] = {"changed": host in changed, "failed": True, "code": code}
    return result


def unreported(whole: Result, names: Mapping[str, str], silent: Collection[str]) -> str:
    """A warning about changes that the recap can't show; empty if there are none.

    A run leaves the files and processes of other hosts alone, but their servers still take over shards, or get slots.

    Args:
        whole: the result of the run.
        names: the inventory's name for each host of the spec that it has.
        silent: the hosts of the play that will not run the next task.
    """
    hosts = [names[name] for name in whole.get("changed_hosts", ()) if names.get(name) in silent]
    if not hosts or not whole.get("changed"):
        return ""
    text = f"the servers on {', '.join(hosts)} take part in this change, for example in a handover"
    return f"{text}. The recap can't show that, because a `when` or a failed task keeps their hosts from this role"


def share_of(whole: Mapping[str, Any], host: str) -> Result:
    """The result of a task on this host. `whole` has the `shares`."""
    all_shares = whole.get("hosts", {})
    share: Result = dict(all_shares.get(host, {"changed": False}))
    if share.get("failed"):
        share |= {name: whole[name] for name in ("msg", "hint", "exit_code", "verdict") if name in whole}
    # Ansible shows differences only for a result that has changed.
    first_changed = next((name for name, one in all_shares.items() if one["changed"]), None)
    if host == first_changed and "diff" in whole:
        share["diff"] = whole["diff"]
    return share
