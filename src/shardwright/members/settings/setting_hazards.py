"""Hazards of changed settings: what they would do to the data and the clients that the servers have now.

This judges every setting that differs, even if it needs a restart: the file gets it, so the next start applies it.
There is one hazard for each harm and change. It adds up the numbers of all servers.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Hashable, Mapping

from shardwright.members.replication.observed_server import ObservedServer
from shardwright.members.settings.wanted import Wanted
from shardwright.model.plan import Hazard
from shardwright.model.seat import Seat
from shardwright.model.servers import settings_on
from shardwright.model.wording import size
from shardwright.server.running_settings import table_of
from shardwright.server.setting_harms import Harm, new_harms
from shardwright.server.settings_diff import differing_settings

SHOWN = 3
"""How many servers a hazard names. It only counts the others."""


def setting_hazards(
    topology: Wanted, views: Mapping[Seat, ObservedServer], data_of: Callable[[Seat], Hashable]
) -> tuple[Hazard, ...]:
    """The hazards of all settings that differ, in the order of the servers.

    Args:
        topology: what `cluster.yml` asks for.
        views: what the servers report.
        data_of: identifies the data of a server. Servers with the same data are counted once.
    """
    found: dict[tuple[str, str, str], list[tuple[Seat, Harm]]] = defaultdict(list)
    for seat, view in views.items():
        known = table_of(view)
        if known is None or seat in topology.left_out:
            continue
        changed = differing_settings(settings_on(topology, seat.host), view.settings, view.product, view.version)
        changed = {name: value for name, value in changed.items() if name.lower() in view.settings}
        for harm in new_harms(view.load, known, view.settings, changed):
            found[harm.code, harm.change, harm.does].append((seat, harm))
    return tuple(_hazard(rows, data_of) for rows in found.values())


def _hazard(rows: list[tuple[Seat, Harm]], data_of: Callable[[Seat], Hashable]) -> Hazard:
    first = rows[0][1]
    sums: dict[Hashable, tuple[int, int]] = {}
    for seat, harm in rows:
        owner = data_of(seat) if harm.of_keys else seat
        sums[owner] = max(sums.get(owner, (0, 0)), (harm.count, harm.size))
    does = first.does.format(count=sum(c for c, _ in sums.values()), size=size(sum(s for _, s in sums.values())))
    where = [f"{seat} {harm.why}" for seat, harm in rows[:SHOWN]]
    where += [f"and {len(rows) - SHOWN} more"] if len(rows) > SHOWN else []
    subject = ", ".join(str(seat) for seat, _ in rows)
    return Hazard(first.code, subject, f"{first.change}: {does}: {', '.join(where)}")
