"""`PhaseRecord`: what a run has done to the servers so far. It is updated during the run, so an error loses nothing."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from dataclasses import replace

from shardwright.model.deploy_stage import EVERY_HOST
from shardwright.model.plan import Meet, Phase, PhaseKind, Step, hosts_of_steps, worded
from shardwright.model.spec_change import Layout


class PhaseRecord:
    """The phases that a run carried out, including repairs, in the order in which they began.

    Each phase has the steps that were sent and not rejected. If a reply was lost, the step counts, because it may have
    worked.

    Attributes:
        passwords_changed: whether the run has changed passwords on the servers.
        layout: that of the run's first plan; None if it has made none.
    """

    def __init__(self) -> None:
        self.passwords_changed = False
        self.layout: Layout | None = None
        self._earlier: list[Phase[object]] = []
        self._rows: list[tuple[Phase, set[Step]]] = []

    @property
    def phases(self) -> tuple[Phase, ...]:
        """The phases since the last `close`, with the steps that were sent."""
        return tuple(replace(phase, steps=tuple(s for s in phase.steps if s in done)) for phase, done in self._rows)

    @property
    def all_phases(self) -> tuple[Phase[object], ...]:
        """The phases of the whole run, with the steps that were sent."""
        return (*self._earlier, *self.phases)

    @property
    def words(self) -> tuple[str, ...]:
        """All steps of the run, as text."""
        return worded(self.all_phases)

    @property
    def hosts(self) -> set[str]:
        """The hosts that the steps of the run have changed."""
        steps: list[object] = []
        for phase in self.all_phases:
            # A slow wait introduces nodes again that know each other. That hurries their gossip, and changes neither.
            is_repair = phase.kind is PhaseKind.REPAIR
            steps += [step for step in phase.steps if not (is_repair and isinstance(step, Meet))]
        return hosts_of_steps(steps)

    @property
    def steps_by_host(self) -> Counter[str]:
        """How many steps of the run have changed each host. Those that name no host count for `EVERY_HOST`."""
        earlier = _by_host(step for phase in self._earlier for step in phase.steps)
        return earlier + _by_host(step for _, done in self._rows for step in done)

    @property
    def changed(self) -> bool:
        """Whether any step was sent since the last `close`."""
        return any(done for _, done in self._rows)

    def begin(self, phase: Phase) -> set[Step]:
        """Record that a phase began. Returns a set: add each step to it when you send it."""
        done: set[Step] = set()
        self._rows.append((phase, done))
        return done

    def extend(self, phases: Iterable[Phase]) -> None:
        """Record phases with all their steps."""
        self._rows += [(phase, set(phase.steps)) for phase in phases]

    def add(self, *steps: object) -> None:
        """Record steps that no mode has planned. This ends the `phases`, so within a deploy, use `extend`."""
        self.close()
        self._earlier.append(Phase("", steps))

    def close(self) -> None:
        """End the `phases` so far, so that a later deploy in this run starts without them."""
        self._earlier, self._rows = list(self.all_phases), []


def _by_host(steps: Iterable[object]) -> Counter[str]:
    return Counter(host for step in steps for host in hosts_of_steps([step]) or [EVERY_HOST])
