"""Refuses settings and ACL rules that the version on a host lacks. Pure.

`cluster.yml` is checked against a range of versions, and passes if any of them has a setting. A server does not start
with one that it lacks, and a running server would fail only at its next start.
"""

from __future__ import annotations

from collections.abc import Iterator

from shardwright.engines import Version, check_setting, engine_of, table
from shardwright.engines.rules import check_rule, engine_rules
from shardwright.errors import PlanError
from shardwright.platforms.hosts.blueprint.model import Blueprint, BundleSource
from shardwright.platforms.hosts.changes.host_resources import resources_of
from shardwright.platforms.hosts.state.model import HostState
from shardwright.spec.model import ClusterSpec


def unsupported(who: str, spec: ClusterSpec, blueprint: Blueprint, state: HostState) -> Iterator[PlanError]:
    """An error for each setting and rule that the host's engine would reject; none if we don't know its version."""
    product, source = blueprint.engine.product, blueprint.engine.source
    coming = source.version if isinstance(source, BundleSource) else resources_of(blueprint, state).version
    if not coming:
        return
    version = Version.parse(coming)
    if not table(product, version).known:
        return
    lacks = f"{who}: {product} {version} does not accept"
    for name, value in spec.settings:
        for problem in check_setting(engine_of(product), version, name, value):
            yield PlanError("engine-lacks-setting", f"{lacks} the setting {name} {value}", hint=problem.hint)
    for user in spec.security.users:
        for rule in engine_rules(product, user.rules, with_modules=bool(spec.modules)):
            for problem in check_rule(product, version, rule):
                yield PlanError("engine-lacks-command", f"{lacks} the rule {rule} of {user.name}", hint=problem.hint)
