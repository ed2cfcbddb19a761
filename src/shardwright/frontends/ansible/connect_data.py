"""The fields of `connect` for a lookup. They follow from the spec, so any host gets them, also without a deploy."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any

from shardwright.app.clients.connect import client_of, declared_connection
from shardwright.app.clients.members import has_spares, with_members_if_known
from shardwright.errors import OptionError
from shardwright.frontends.ansible import deployments, members
from shardwright.frontends.ansible.play import Evaluator

_RESULTS = (
    *("deploy_result", "restore_result", "storage_looked", "storage_mounted"),
    *("host_looked", "host_admitted", "host_prepared", "host_started", "cluster_formed"),
)
"""What the roles register that must succeed before the servers have a new password."""


def connection(
    play: Evaluator, group: str, warn: Callable[[str], object], *, spec: Any, user: str | None, password: bool
) -> dict[str, Any]:
    """What a client needs, and `may_include_spares`.

    Args:
        play: the variables of the play.
        group: the group or a host of the deployment. Empty: the deployment whose spec this host has, else the only one.
        warn: prints a warning.
        spec: takes the place of `shardwright_spec`.
        user: the user that clients log in as; None: the usual one.
        password: whether to add the password.

    Raises:
        ShardwrightError: there is no such deployment or user, the spec has mistakes, or the password is missing.
            Or the password is wanted after a deploy that has failed.
    """
    if not group and (spec or play.written(play.host, deployments.SPEC)):
        found = deployments.of_host(play, play.host, passwords=password, spec=spec)
    else:
        found = deployments.of_group(play, group, passwords=password, spec=spec)
    if password:
        _refuse_after_failed_deploy(play, found)
    holders = [*found.holders, play.host]  # a play for other hosts may have included the password itself
    environment = members.load(play, found.source, holders, may_install=False, passwords=password)
    environment = with_members_if_known(replace(environment, makes_ca=False))
    may_include_spares = has_spares(environment) and not environment.members
    if may_include_spares:
        warn(
            f"{environment.spec.name} has spares, so some of its addresses may be those of stopped servers. "
            "To leave them out, the lookup needs the password and running servers"
        )
    fields = declared_connection(environment, client_of(environment, user, "user="), reveal=password)
    return {**fields, "may_include_spares": may_include_spares}


def _refuse_after_failed_deploy(play: Evaluator, deployment: deployments.Deployment) -> None:
    """Ansible runs later plays after a failure if the deploy's play has a host that an earlier play has lost."""
    for host in deployment.members:
        for name in _RESULTS:
            result = play.written(host, name)
            # The user's own tasks may register the same names, but no `exit_code`.
            if isinstance(result, Mapping) and result.get("failed") and "exit_code" in result:
                text = f"the deploy of {host} has failed in this run, so the servers may not have this password"
                raise OptionError("option-refused", text, hint="correct that error, and run the playbook again")
