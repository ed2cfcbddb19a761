"""Restarts servers through their service managers, and reports why one did not come back."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from shardwright.engines.listpack_fault import loading_hint
from shardwright.errors import ApplyError
from shardwright.members.replication.control.save_files import TIMEOUT, WaitContext
from shardwright.members.replication.control.stopped_servers import with_last_words
from shardwright.members.replication.control.takeover import take_over
from shardwright.members.replication.downtime import keeps_nothing
from shardwright.members.replication.observed_server import ObservedServer
from shardwright.model.option_words import ENVIRONMENT, LOGS_LINE
from shardwright.model.plan import Phase, Restart, Until
from shardwright.model.seat import Seat
from shardwright.ports import Supervisor, Transport
from shardwright.server.last_save import ON_EXIT, saves_on_exit
from shardwright.server.replies import printable
from shardwright.server.temporary_settings import NO_LAST_SAVE

FEW_KEYS, FEW_BYTES = 500, 16 * 2**20
"""Less than this is saved within milliseconds."""


def restart(
    steps: Sequence[Restart], servers: Mapping[Seat, ObservedServer], supervisor: Supervisor, context: WaitContext
) -> None:
    """Restart or take over the servers of all `steps`, which were planned on `servers`.

    Raises:
        ApplyError: ``restart-failed``: names the servers that did not start, and why. ``takeover-failed``.
    """
    for step in steps:
        if step.takes_over and (why := take_over(step.node, context, supervisor)):
            text = f"{step.node} was not taken over, and no other server was touched after that: {why}"
            hint = "remove the cause, then run the same command again: it continues with this server"
            raise ApplyError("takeover-failed", text, hint=hint)
    ours = [step.node for step in steps if not step.takes_over]
    if caches := [seat for seat in ours if seat in servers and _would_load_old_files(servers[seat])]:
        _retire_files(caches, supervisor)
    replicas = [seat for seat in ours if seat in servers and _saves_in_vain(servers[seat])]
    _set_last_save(replicas, NO_LAST_SAVE.value, context.transport)
    failed = supervisor.restart(ours) if ours else {}
    if not failed:
        return
    _set_last_save([seat for seat in replicas if seat in failed], NO_LAST_SAVE.default, context.transport)
    lines = "\n".join(f"- {seat}: {reason}" for seat, reason in failed.items())
    raise ApplyError(
        "restart-failed",
        f"{len(failed)} of {len(steps)} servers were not restarted; no other server was touched after that:\n{lines}",
        hint="fix what the server reports, then run the same command again: it continues with these servers. "
        f"To read more:  {LOGS_LINE} {next(iter(failed))}",
    )


def _retire_files(caches: Sequence[Seat], supervisor: Supervisor) -> None:
    """After a failure, the servers keep running with their keys."""
    if failed := supervisor.retire_files(caches):
        lines = "\n".join(f"- {seat}: {reason}" for seat, reason in failed.items())
        raise ApplyError(
            "restart-failed",
            "these servers were not restarted, because their old data files could not be moved away. "
            f"They would load them, and serve deleted keys:\n{lines}",
            hint="remove the cause, or delete dump.rdb and appendonlydir in their data directories. "
            "Then run the same command again: it continues with these servers. "
            f"To test their disks:  shardwright storage check {ENVIRONMENT}",
        )


def _would_load_old_files(server: ObservedServer) -> bool:
    """Whether any data file of a server is older than its keys, and no other server replaces what it loads."""
    saves = not keeps_nothing(server, ()) or saves_on_exit(server.settings, aof=False)
    return server.load.replicas == 0 and not saves


def _saves_in_vain(server: ObservedServer) -> bool:
    """Whether a replica would spend time on a last snapshot, although it loads its append-only file and copies again."""
    is_large = server.load.keys >= FEW_KEYS or server.load.dataset >= FEW_BYTES
    follows = server.load.replicas is None and server.primary_link_up
    saves = bool(server.settings.get("save")) and server.settings.get(ON_EXIT) == NO_LAST_SAVE.default
    return is_large and follows and saves and server.aof_enabled and not server.write_errors


def _set_last_save(seats: Sequence[Seat], value: str, transport: Transport) -> None:
    """The setting ends with the process. A server that refuses it only takes longer."""
    if seats:
        transport.ask(dict.fromkeys(seats, (NO_LAST_SAVE.command(value),)), timeout=TIMEOUT)


def restart_error(
    phase: Phase, unmet: Mapping[Seat, str], error: ApplyError, transport: Transport, supervisor: Supervisor
) -> ApplyError:
    """Add the last log lines of the servers that are missing to `error`, which ended the wait for `phase`.

    These are servers that were restarted, that were the first to get new settings, or else that have stopped.
    """
    if error.code in ("copies-repeat", "engine-older"):  # the server runs, and the cause is known
        return error
    tried = phase.until is Until.TESTED
    away = {step.node: None for step in phase.steps if step.node in unmet and (tried or isinstance(step, Restart))}
    said = {seat: words for seat in away if (words := supervisor.last_words(seat))}
    if not said:
        return with_last_words(error, unmet, transport, supervisor)
    lines = "\n".join(f"- {seat}: {printable(words, 400)}" for seat, words in said.items())
    what = "failed with the new settings" if tried else "[start-failed] did not come back after the restart"
    hint = "fix what the server reports, or undo the change in cluster.yml; then deploy again"
    return ApplyError(
        error.code,
        f"{error.message}\n{what}, with the last line of the server's log:\n{lines}",
        hint=loading_hint(" ".join(said.values()), hint),
    )
