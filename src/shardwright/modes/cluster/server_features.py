"""Tells which features a server supports, by the product and version that it reports."""

from __future__ import annotations

from collections.abc import Collection

from shardwright.engines import engine_of
from shardwright.engines.known_modules import is_fit_for_atomic_moves
from shardwright.engines.product import Capability
from shardwright.engines.version import Version
from shardwright.errors import SpecError
from shardwright.modes.cluster.observation import NodeView
from shardwright.modes.cluster.topology import Topology


def supports(view: NodeView, what: Capability) -> bool:
    """Whether the server has the capability. False if its product or version is unknown."""
    try:
        return engine_of(view.product).can(what, Version.parse(view.version))
    except SpecError:
        return False


def moves_atomically(view: NodeView, topology: Topology) -> bool:
    """Whether the server supports atomic migrations, has the rights for them, and has only database 0 and no modules.

    The target of an atomic migration passes the source's commands on to its replicas, `SELECT` included, between its own
    writes. It does not note the change of the database, so its replicas apply later writes to the wrong one. Empty
    databases count, too: a client may start to use one during the move.

    Valkey refuses an atomic migration if a module does not declare support for it. If it does, the module's keys arrive
    as its own commands, which the replication user may not be allowed to run.
    """
    is_able = supports(view, Capability.ATOMIC_SLOT_MIGRATION) and topology.may_stream_slots
    return is_able and not view.modules and databases(view) == 1


def can_import_slots(views: Collection[NodeView]) -> bool:
    """Whether these servers, a whole cluster, are of one series, and support atomic imports, as do all their modules.

    Redis completes an import even if the target can't read some values, and the source then deletes them. Replicas must
    understand their primary's commands for it, too. A module that does not know of imports is not told which keys have left.
    """
    if not all(supports(view, Capability.ATOMIC_SLOT_IMPORT) and _has_fit_modules(view) for view in views):
        return False
    return len({Version.parse(view.version).series for view in views}) == 1


def _has_fit_modules(view: NodeView) -> bool:
    if view.modules is None:  # it may have any
        return False
    return all(is_fit_for_atomic_moves(view.product, module.name, module.version) for module in view.modules)


def have_same_modules(view: NodeView, other: NodeView) -> bool:
    """Whether two servers have the same modules in the same versions. Only then can each read all that the other sends."""
    ours = {(module.name, module.version) for module in view.modules or ()}
    theirs = {(module.name, module.version) for module in other.modules or ()}
    return ours == theirs


def databases(view: NodeView) -> int:
    """How many numbered databases the server has."""
    number = view.settings.get("cluster-databases", "")
    return int(number) if number.isdecimal() else 1
