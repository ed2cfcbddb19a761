"""Lets the servers and Sentinels that answer go on without the silent ones, which may still run behind a broken link.

When the link returns, the Sentinels with the higher epoch convince the others.
"""

from __future__ import annotations

from collections.abc import Collection

from shardwright.model.plan import Configure, Phase, RaiseEpoch, Until
from shardwright.model.seat import Seat
from shardwright.modes.replication.recovery import RAISE_EPOCHS, SERVICE_LIMIT
from shardwright.modes.run_context import RunContext
from shardwright.modes.sentinel.control.greetings import Greetings
from shardwright.modes.sentinel.control.observe import TIMEOUT, observe
from shardwright.modes.sentinel.state import State
from shardwright.modes.sentinel.topology import Topology
from shardwright.server.commands import config_set
from shardwright.waiting import Wait

LEAD = 1_000_000
"""The epochs to gain. The other side gains one with each election."""
MIN_REPLICAS = "min-replicas-to-write"


def raise_epochs(topology: Topology, context: RunContext, heirs: Collection[Seat]) -> str:
    """See `Mode.raise_epochs`. The failover that promotes an heir gets the next epoch."""
    state = observe(topology, context.transport)
    watches = state.watches
    if not watches:
        return "their Sentinels make this side follow the old primary, as none runs here; stop them first"
    if not heirs and (state.primary is None or not all(watch.no_quorum for watch in watches.values())):
        return ""
    epoch = LEAD + max(watch.epoch for watch in watches.values())
    with context.frame.running(Phase(RAISE_EPOCHS, tuple(map(RaiseEpoch, watches)))):
        greetings = Greetings(watches, topology.primary_name, context.transport)
        # A primary that is to be replaced must not get the new epoch.
        if refusal := greetings.send(epoch, state.named[0], 0 if heirs else epoch):
            return f"they may overwrite this side, which took no new epoch ({refusal}); stop them first"
    return f"they follow this side, unless they hold {LEAD:,} elections or more before that"


def await_service(topology: Topology, context: RunContext, *, may_write_alone: bool) -> str:
    """See `Mode.await_service`. `may_write_alone`: whether `cluster.yml` leaves `min-replicas-to-write` to us."""
    state = observe(topology, context.transport)
    primaries = [seat for seat, view in state.staying.items() if view.primary is None]
    if not primaries:
        return "no primary answers"
    blocks_proxies = topology.proxied and 2 * len(state.watches) <= len(topology.sentinels)
    topology = topology.without(state.silences)
    # Our default would keep the only server of a site from taking writes. The next whole deploy restores it.
    if may_write_alone and len(state.servers) == 1 and not state.servers[primaries[0]].writable:
        step = Configure(primaries[0], MIN_REPLICAS, "0")
        with context.frame.running(Phase("write without a replica", (step,), Until.CONFIGURED)):
            context.transport.ask({step.node: (config_set(*step.pair),)}, timeout=TIMEOUT)
    wait = Wait(context.clock, SERVICE_LIMIT, pause=0.2)
    if lack := wait.still_missing(lambda: _unserved(observe(topology, context.transport))):
        return lack
    if blocks_proxies:
        return f"haproxy routes nobody without most Sentinels; connect to {primaries[0]}, or ask the Sentinels"
    return ""


def _unserved(state: State) -> str:
    primary = state.primary
    if primary is None or state.servers[primary].primary is not None:
        return "the Sentinels name no primary that answers"
    view = state.servers[primary]
    if view.loading:
        return f"{primary} refuses commands with LOADING"
    if view.failing:
        return f"{primary} can't write to its disk"
    return "" if view.writable else f"{primary} refuses writes: it has fewer replicas than {MIN_REPLICAS}"
