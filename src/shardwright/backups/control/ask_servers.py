"""Asks servers during a backup or a restore. There, each missing answer and each refusal is an error."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from shardwright.errors import ObservationError
from shardwright.members.replication.control.read_indexes import named_indexes
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.seat import Seat
from shardwright.model.server_modules import ModuleState, SearchIndexes
from shardwright.model.wire import Command, Reply, ReplyError, Silence
from shardwright.ports import Transport
from shardwright.server.command_calls import calls_in, writing
from shardwright.server.commands import LIST_FUNCTIONS
from shardwright.server.function_libraries import read_libraries
from shardwright.server.load import ServerLoad
from shardwright.server.modules import LIST_MODULES, read_modules
from shardwright.server.replies import parse_info
from shardwright.server.write_counts import WriteCounts

SECONDS = 60.0
"""Time limit for one exchange."""
UNANSWERED = "command-unanswered"


class CommandUnanswered(ObservationError):
    """``command-unanswered``. `reply` has the server's refusal, or why it was silent."""

    reply = ""


def ask(transport: Transport, seat: Seat, *commands: Command, database: int = 0) -> Sequence[Reply]:
    """Send commands to one server, and return its replies. If `database` does not exist, they run in database 0.

    Raises:
        CommandUnanswered: with the server's words.
    """
    sent = (("SELECT", database), *commands, ("SELECT", 0)) if database else commands
    answer = transport.ask({seat: sent}, timeout=SECONDS).get(seat, ())
    replies = [ReplyError(answer.detail)] if isinstance(answer, Silence) else answer
    for command, reply in zip(sent, replies, strict=False):
        if isinstance(reply, ReplyError):
            raise unanswered(seat, str(command[0]), reply.message)
    return replies[1:-1] if database else replies


def unanswered(seat: Seat, command: str, reply: str) -> CommandUnanswered:
    """Return the error for a server that has refused a command with `reply`, or was silent for that reason."""
    hint = f"fix what the server reports, and run again. To see the servers: shardwright status {ENVIRONMENT}"
    error = CommandUnanswered(UNANSWERED, f"{seat}, asked for {command}: {reply}", hint=hint)
    error.reply = reply
    return error


def ask_info(transport: Transport, seat: Seat, *sections: str) -> dict[str, str]:
    """Return the fields of `INFO`. For errors, see `ask`."""
    return parse_info(ask(transport, seat, ("INFO", *sections))[0])


def read_loads(transport: Transport, seats: Iterable[Seat]) -> dict[Seat, ServerLoad]:
    """Return what each server holds. For errors, see `ask`."""
    return {seat: ServerLoad.of(ask_info(transport, seat)) for seat in seats}


def read_write_counts(transport: Transport, seat: Seat) -> tuple[str, WriteCounts]:
    """Return the ID of the server's process, and its counts. For errors, see `ask`."""
    info = ask_info(transport, seat, "server", "stats", "commandstats")
    writers = writing(calls_in(info), lambda commands: ask(transport, seat, *commands))
    return info.get("run_id", ""), WriteCounts.of(info, writers)


def read_functions(transport: Transport, seat: Seat) -> dict[str, bytes]:
    """Return the code of each function library, by name. For errors, see `ask`."""
    return read_libraries(ask(transport, seat, LIST_FUNCTIONS)[0])


def read_module_data(transport: Transport, seat: Seat) -> tuple[tuple[ModuleState, ...], SearchIndexes]:
    """Return the modules of a server, and its search indexes. For errors, see `ask`."""
    indexes = named_indexes({seat: ask_info(transport, seat, "modules")}, transport)[seat]
    listing = transport.ask({seat: (LIST_MODULES,)}, timeout=SECONDS)[seat]  # servers may have that command disabled
    modules = None if isinstance(listing, Silence) else read_modules(listing[0])
    return modules or (), indexes
