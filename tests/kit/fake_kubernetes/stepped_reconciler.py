"""The real reconciler on virtual time, without its threads."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from types import SimpleNamespace

from tests.kit.fake_cluster.clock import VirtualClock

from shardwright.app.reconcile.endpoints import Vitals
from shardwright.app.reconcile.inputs import Inputs, identity_of
from shardwright.app.reconcile.reconciler import ReconcileOptions, Reconciler
from shardwright.model.progress import no_progress
from shardwright.platforms.kubernetes.control.client.api import Api


def stepped_reconciler(
    file: Path, api: Api, clock: VirtualClock, log: Callable[[str], None], interval: float = 300
) -> Reconciler:
    """Each call of its `_step` is one turn of the loop, and ends with a pause of a second."""
    options = ReconcileOptions(file, (), interval, "")
    inputs = Inputs(file, identity_of(file), api, file.parent)
    reconciler = Reconciler("cache", options, api, clock, inputs, Vitals(clock.now), log, lambda: no_progress)
    reconciler._wake = SimpleNamespace(wait=lambda _: clock.sleep(1), clear=tuple)
    return reconciler
