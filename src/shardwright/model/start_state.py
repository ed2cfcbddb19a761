"""`StartState`: how a running server was started, as reported by its host."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from shardwright.errors import PlanError
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.plan import Hazard
from shardwright.model.seat import Seat


@dataclass(frozen=True, slots=True)
class StartState:
    """How a running server was started, as reported by its host, and what a restart would change.

    Attributes:
        pid: process ID of the server; 0 if unknown.
        replaced: whether its service would now start another binary.
        rewritten: whether its configuration changed since it started.
        lines: directives that it would start with now; without secrets.
        named: names of all directives that were in any of its files since it started.
        memory: available memory of its host in bytes; 0 if unknown.
        coming: what the binary that would start now prints for `--version`; empty if unknown.
        reason: another reason to restart the server, in words.
        run_id: `run_id` of the process. In a container, the process ID is always the same and does not identify it.
        old_runner: what runs the server, in words, if no deploy has started it. Only a takeover replaces such a process.
        storage_loss: why the server would come back without its data files, in words; empty if it keeps them.
        fork_room: bytes that forks can take within all limits of its host and its cgroups; None if unknown.
        pod_memory: the limit and the request of its pod in bytes, each 0 for none; None on a host.
        refusal: why it would not start with its new file, unless a deploy has prepared the host; else None.
        oversized: wanted settings that its limit on memory has no room for, until a restart raises that limit.
        lower_limit: its limit on memory after a restart, in bytes, if that is lower than now; else 0.
        pulls: whether a restart fetches its image again, by a name that may stand for another version by now.
        lacks_watcher: whether it should have the guard's process that keeps the last writes of a cut-off primary, and
            was started without it. Any restart ends that. False if it is unknown.
        set_by_restart: settings that hosts change live, but that only a restart changes here.
        data_mount: the mount point that has its data; empty if unknown, for a pod, and for a Sentinel.
        file: the configuration that its host has now, without secrets; empty for a pod.
    """

    pid: int
    replaced: bool = False
    rewritten: bool = False
    lines: Mapping[str, str] = field(default_factory=dict)
    named: frozenset[str] = frozenset()
    memory: int = 0
    coming: str = ""
    reason: str = ""
    run_id: str = ""
    old_runner: str = ""
    storage_loss: str = ""
    fork_room: int | None = None
    pod_memory: tuple[int, int] | None = None
    refusal: PlanError | None = None
    oversized: frozenset[str] = frozenset()
    lower_limit: int = 0
    pulls: bool = False
    lacks_watcher: bool = False
    set_by_restart: frozenset[str] = frozenset()
    data_mount: str = ""
    file: str = field(default="", repr=False)


def started_without_watcher(token: str) -> bool:
    """Whether this token, the first line of the guard's mark `running`, is of a start without `watch_cut_off`."""
    words = token.split("-")
    return words[0].isdigit() and "links" not in words


def storage_losses(starts: Mapping[Seat, StartState]) -> dict[Seat, str]:
    """The servers that would come back without their data files, and why."""
    return {seat: start.storage_loss for seat, start in starts.items() if start.storage_loss}


def storage_hazard(server: str, loss: str) -> Hazard:
    """The hazard of stopping such a server while no other member of its shard keeps a current copy."""
    text = (
        f"{server} would come back without its keys, and no other server keeps them: {loss} "
        f"(to save them first: shardwright backup create {ENVIRONMENT} --to backups)"
    )
    return Hazard(HazardKind.RESTART_LOSES_KEYS, server, text)
