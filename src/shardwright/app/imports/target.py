"""Opens the `Target` of an import, and reads its mark."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing, contextmanager
from functools import partial

from shardwright.app.backup.data_access import connect, finish_restore, unfinished_restore
from shardwright.app.data_safety.saved_data import sync_append_only_files
from shardwright.app.leftovers import undo_killed_run
from shardwright.app.restore.keys import read_rooms
from shardwright.app.session import Session
from shardwright.errors import PlanError
from shardwright.imports.control.target import Target
from shardwright.imports.mark import ImportMark
from shardwright.members.settings.control.client_limit import read_client_limits, without_client_limits
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.plan import Hazard
from shardwright.model.shard_state import ShardState


@contextmanager
def open_target(session: Session) -> Iterator[Target]:
    """Provide the servers of the environment. It holds their lock meanwhile; a preview has none.

    Raises:
        ShardwrightError: ``locked``, ``slots-unsettled``, ``restore-unfinished``, or the servers can't be found.
    """
    with session.locked() as warnings, session.context() as context:
        for finding in warnings:
            session.warn(finding.message)
        session.find_servers()
        undo_killed_run(session, context, warnings)
        transport, persistence = context.transport, session.environment.spec.persistence

        def find_shards() -> tuple[ShardState, ...]:
            return session.mode.settled_shards(transport)

        rooms = partial(read_rooms, session, transport=transport)
        saves = bool(persistence.save) and not persistence.aof
        sync = partial(sync_append_only_files, session, context)
        with closing(Target(context, find_shards, partial(connect, session), rooms, saves=saves, sync=sync)) as target:
            if begun := unfinished_restore(target.shards, transport):
                text = f"the cluster holds only a part of the backup {begun}"
                raise PlanError("restore-unfinished", text, hint=finish_restore(begun))
            # Also of replicas, because an import goes on after a failover.
            limits = {} if session.request.dry else read_client_limits(target.servers, transport)
            with without_client_limits(limits, context):
                yield target


def own_mark(target: Target, source: str) -> ImportMark | None:
    """Return the mark of an unfinished import of this source; None if there is none.

    Raises:
        PlanError: ``import-unfinished``: another import has not finished, and may not be abandoned.
    """
    mark = target.read_mark()
    if mark is None or mark.source == source:
        return mark
    hazard = Hazard(HazardKind.ABANDONS_IMPORT, mark.name, f"{mark}, and this one has another source")
    if hazard.code in target.context.allowed:
        return None
    hint = "run that import again; or give it up, and keep the keys that it has copied: --data allow=abandons-import"
    raise PlanError("import-unfinished", hazard.message, hint=hint)
