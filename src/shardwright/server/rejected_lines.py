"""Finds what one version of an engine would reject of a `cluster.yml`. For hosts and pods. Pure.

`cluster.yml` is checked against a range of versions, and passes if any of them has a setting. A server does not start
with a line that it lacks, and a running server would fail only at its next start. What the tables leave open passes.
"""

from __future__ import annotations

from collections.abc import Iterator

from shardwright.engines import Version, engine_of, table
from shardwright.engines.acl_roles import command_of
from shardwright.engines.directives import is_newer_than_known
from shardwright.engines.rules import check_rule, command_rules
from shardwright.engines.settings import setting_faults
from shardwright.errors import PlanError
from shardwright.server.known_rules import for_file
from shardwright.spec.memory_room import is_share
from shardwright.spec.model import ClusterSpec


def rejected_lines(spec: ClusterSpec, version: Version, who: str) -> Iterator[PlanError]:
    """An error for each setting and each user's rule that this version rejects. `who` names the server's program."""
    product = engine_of(spec.engine.product.value).product
    if is_newer_than_known(product, version):
        return
    for name, value in spec.settings:
        if is_share(name, value):
            continue  # the file gets bytes
        for problem in setting_faults(engine_of(product), version, name, value):
            text = who + f" does not accept the setting {name} {value}"
            yield PlanError("engine-lacks-setting", text, hint=problem.hint)
    security = for_file(spec.security, product, version)
    for user in (security.default, *security.others):
        for rule in map(command_of, command_rules(user.rules)):
            for problem in check_rule(product, version, rule, spec.modules):
                text = who + f" does not accept the rule {rule} of {user.name}"
                yield PlanError("engine-lacks-command", text, hint=problem.hint)
            # The trial server is in no cluster, so it has this command.
            is_search_config = rule[1:].lower() == "ft.config"
            if is_search_config and spec.mode.sharded and product == "redis" and version.series >= (8, 0):
                text = who + f" does not accept the rule {rule} of {user.name}"
                yield PlanError(
                    "engine-lacks-command", text, hint="remove it: RediSearch 8 has no FT.CONFIG in a cluster"
                )


def rejected_tls_fields(spec: ClusterSpec, version: Version, who: str) -> Iterator[PlanError]:
    """An error for each field of `tls` whose directive this version lacks. To leave it out would weaken the logins."""
    directives = table(engine_of(spec.engine.product.value).product, version)
    if spec.tls is None or not directives.known:
        return
    fields = (
        ("certificate_users", spec.tls.certificate_users, "tls-auth-clients-user"),
        ("peer_name", spec.tls.peer_name, "tls-expected-peer-name"),
    )
    for field, value, name in fields:
        if value and directives.get(name) is None:
            text = who + f" does not accept {name}, which tls.{field} needs"
            yield PlanError("tls-unsupported", text, hint=f"remove tls.{field}, or deploy an engine that has {name}")
