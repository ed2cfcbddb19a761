"""`HostLogs`: reads the logs of one host, from the journal or from files. `scripts/logs.sh` has the other end.

It uses a stream, and not `Shell.read`, which would split a line of a log at its control characters.
"""

from __future__ import annotations

import json
import re
import shlex
import time
from collections.abc import Iterator, Mapping
from contextlib import closing, suppress
from dataclasses import dataclass, field
from typing import Any

from shardwright.errors import ObservationError
from shardwright.model.log import SECOND, LogLine, LogQuery
from shardwright.model.process import SERVER
from shardwright.model.seat import Seat
from shardwright.platforms.hosts.blueprint.paths import HostPaths
from shardwright.platforms.hosts.blueprint.service_files import systemd_unit
from shardwright.platforms.hosts.bootstrap import BEGINS, NO_SUDO, upload_input
from shardwright.platforms.hosts.control.connections import Connections, Stream
from shardwright.platforms.hosts.control.lock import ANSWER_SECONDS, HEARTBEAT_SECONDS, SILENCE_SECONDS
from shardwright.platforms.hosts.script_errors import password_rejected, require_run, subject, sudo_rule
from shardwright.platforms.hosts.state.host_questions import script_text
from shardwright.server.log_lines import times_in_file
from shardwright.spec.model import NO_LOG, PORT, STANDARD_OUTPUT, ClusterSpec, HostSpec

_DONE = "done"
_FILE = re.compile(r"file (?P<port>\d+) (?P<inode>\d+) (?P<size>\d+) (?P<modified>\d+) (?P<zone>[+-]\d{4})")
_UNIT_FIELDS = ("UNIT", "COREDUMP_UNIT", "OBJECT_SYSTEMD_UNIT", "_SYSTEMD_UNIT")
"""Where an entry names its unit. The first three are for what systemd says about a unit, such as why it ended."""


@dataclass
class HostLogs:
    """`ports.Logs` for some processes of one host. `ports` has the port that names each of them.

    With `reads_logfile`, it reads the files that `settings` names, and not the usual logs.
    """

    spec: ClusterSpec
    host: HostSpec
    ports: Mapping[Seat, int]
    connections: Connections
    reads_logfile: bool = False
    _journal: bool = False
    _files: bool = False
    _cursor: str = ""
    _since: int = 0
    _places: dict[int, str] = field(default_factory=dict)
    """For each port, the inode of its file and the bytes that were read: ``INODE:SIZE``."""
    _complaints: list[str] = field(default_factory=list)

    @property
    def sources(self) -> tuple[Seat, ...]:
        """See `ports.Logs.sources`."""
        return tuple(self.ports)

    def recent(self, query: LogQuery) -> list[LogLine]:
        """See `ports.Logs.recent`."""
        manager, since = self.spec.service_manager.value, query.since // SECOND
        copies = 2 if self._repeats_in_syslog else 1
        # With both --lines and --since, older versions of journalctl print the first lines, and not the last.
        limit = f"--since=@{since}" if query.lines is None else f"--lines={query.lines * copies}"
        journal = shlex.join(["last_entries", *self._unit_options(), limit])
        arguments = shlex.join(map(str, [self._pattern, query.lines or "", since, *self.ports.values()]))
        files = f'last_lines "$(zone {manager})" {arguments}'
        if not self.reads_logfile:
            script = f"if uses_journal {manager}; then {journal}; else {files}; fi"
        elif self._pattern == self._usual_pattern:
            # Without a journal, the reader of the usual logs has these files.
            script = f"if uses_journal {manager}; then {files}; else echo {_DONE}; fi"
        else:
            script = files
        self._since, self._cursor, self._places = query.since, "", {}
        with closing(self._start(script)) as stream:
            output = self._output(stream, follows=False)
            batches = list(self._batches(output, newest_first=True))
        return [line for batch in (batches if self._journal else reversed(batches)) for line in batch]

    def follow(self) -> Iterator[list[LogLine]]:
        """See `ports.Logs.follow`."""
        if self._journal:
            start = f"--cursor={self._cursor}" if self._cursor else f"--since=@{self._since // SECOND}"
            command = ["new_entries", *self._unit_options(), start]
        else:
            places = (f"{port}:{self._places.get(port, '0:0')}" for port in self.ports.values() if self._files)
            command = ["new_lines", self.spec.service_manager.value, self._pattern, *places]
        with closing(self._start(shlex.join(["while_wanted", str(SILENCE_SECONDS), *command]))) as stream:
            output = self._output(stream, follows=True)
            yield from self._batches(output, newest_first=False)
            yield []
            yield from self._batches(output, newest_first=False)

    @property
    def _usual_pattern(self) -> str:
        return f"{HostPaths.of(self.spec).log}/{PORT}.log"

    @property
    def _pattern(self) -> str:
        return self.spec.setting("logfile", "") if self.reads_logfile else self._usual_pattern

    @property
    def _repeats_in_syslog(self) -> bool:
        """Whether the journal gets a copy of each line of a server through syslog."""
        has_syslog = self.spec.setting("syslog-enabled", "").lower() == "yes"
        return has_syslog and self.spec.setting("logfile", "") != NO_LOG

    def _units(self) -> dict[str, Seat]:
        return {
            systemd_unit(self.spec.name, seat.name.partition("/")[2] or SERVER, port): seat
            for seat, port in self.ports.items()
        }

    def _unit_options(self) -> list[str]:
        return [f"--unit={unit}" for unit in self._units()]

    def _start(self, command: str) -> Stream:
        root = self.connections.root(self.host)
        if root.rejection:
            raise password_rejected(self.host, root.rejection)
        self._complaints.clear()
        try:
            stream = self.connections.stream(self.host, ANSWER_SECONDS)
        except OSError as error:
            raise self._lost(error) from error
        script = "\n".join((script_text("other_users.sh"), script_text("logs.sh"), command))
        with suppress(OSError):  # then the output says why
            stream.sendall(upload_input(script, root).encode())
        return stream

    def _output(self, stream: Stream, *, follows: bool) -> Iterator[str]:
        """The lines that our script prints. Their end is an error: the reader stops at `_DONE`, or never."""
        noise: list[str] = []
        root = self.connections.root(self.host)
        try:
            lines = _lines(stream, heartbeat=follows)
            for line in lines:
                if line == BEGINS:
                    break
                noise.append(line)
            else:
                require_run(self.host, False, noise, ())
            for line in lines:
                if root.is_rejected(line):
                    raise password_rejected(self.host, root.rejection)
                if line.startswith(NO_SUDO):
                    user, words = self.host.ssh.user or "the user", line.removeprefix(NO_SUDO).strip()
                    text = f"{subject(self.host)}: {user} may not become root ({words})"
                    raise ObservationError("sudo-refused", text, hint=sudo_rule(user, words))
                yield line
        except OSError as error:
            raise self._lost(error) from error
        if self._complaints and not follows:
            raise self._unreadable(" ".join(self._complaints)[-300:])
        raise self._lost(ConnectionError(" ".join(self._complaints)[-300:] or "it was closed"))

    def _batches(self, output: Iterator[str], *, newest_first: bool) -> Iterator[list[LogLine]]:
        """The entries of the journal, or the parts of files, up to `_DONE`. Remembers where to continue."""
        units, seats = self._units(), {port: seat for seat, port in self.ports.items()}
        part: re.Match[str] | None = None
        texts: list[str] = []
        for line in output:
            if line == _DONE:
                return
            if line.startswith("|"):
                texts.append(line[1:])
            elif line.startswith("{"):
                yield self._entry(line, units)
            elif header := _FILE.fullmatch(line):
                part, texts = header, []
                if newest_first:
                    self._places.setdefault(int(part["port"]), f"{part['inode']}:{part['size']}")
            elif line == "sent" and part is not None:
                if not newest_first:
                    self._places[int(part["port"])] = f"{part['inode']}:{part['size']}"
                yield _file_lines(seats[int(part["port"])], part, texts, in_logfile=self.reads_logfile)
            elif line in ("journal", "files"):
                self._journal, self._files = line == "journal", line == "files"
            elif line.startswith("unreadable "):
                raise self._unreadable(f"no permission to read {self._pattern.replace(PORT, line.split()[1])}")
            elif "not seeing messages from other users" in line:
                raise self._unreadable("no permission to read the journal of the system")
            elif line.strip():
                self._complaints.append(line)

    def _entry(self, line: str, units: Mapping[str, Seat]) -> list[LogLine]:
        try:
            entry = json.loads(line)
        except ValueError:  # the connection ended inside it
            return []
        if entry["__CURSOR"] == self._cursor:  # journalctl starts at the cursor, and not after it
            return []
        self._cursor = entry["__CURSOR"]
        if self._repeats_in_syslog and entry.get("_TRANSPORT") == "syslog":
            return []
        named = (_text(entry.get(name)) for name in _UNIT_FIELDS)
        source = next((units[unit] for unit in named if unit in units), Seat(self.host.name, self.host.name))
        speaker = "" if _text(entry.get("_SYSTEMD_UNIT")) in units else _text(entry.get("SYSLOG_IDENTIFIER"))
        prefix = f"{speaker}: " if speaker.startswith("systemd") else ""
        moment = int(entry["__REALTIME_TIMESTAMP"]) * 1000
        return [LogLine(moment, source, prefix + text) for text in _text(entry.get("MESSAGE")).split("\n")]

    def _lost(self, error: OSError) -> ObservationError:
        text = f"{subject(self.host)}: the connection broke ({str(error) or type(error).__name__})"
        return ObservationError("connection-lost", text, hint="check the host's load and network, then run again")

    def _unreadable(self, why: str) -> ObservationError:
        hint = "log in as root, as a user with sudo, or as the user who has deployed"
        return ObservationError("log-unreadable", f"{subject(self.host)}: {why}", hint=hint)


def logs_of(spec: ClusterSpec, host: HostSpec, ports: Mapping[Seat, int], connections: Connections) -> list[HostLogs]:
    """The readers for these processes. With `logfile`, the usual logs still have the lines of the guard."""
    logs = [HostLogs(spec, host, ports, connections)]
    servers = {seat: port for seat, port in ports.items() if "/" not in seat.name}
    if servers and spec.setting("logfile", "") not in (*STANDARD_OUTPUT, NO_LOG):
        logs.append(HostLogs(spec, host, servers, connections, reads_logfile=True))
    return logs


def _lines(stream: Stream, *, heartbeat: bool) -> Iterator[str]:
    """The lines of a stream. With `heartbeat`, it may be silent, and gets a byte now and then."""
    if heartbeat:
        stream.settimeout(HEARTBEAT_SECONDS)
    rest, heard = b"", False
    started = beaten = time.monotonic()
    while True:
        if heartbeat and heard and time.monotonic() - beaten >= HEARTBEAT_SECONDS:
            stream.sendall(b".")
            beaten = time.monotonic()
        try:
            data = stream.recv(2**16)
        except TimeoutError:
            if heartbeat and (heard or time.monotonic() - started < ANSWER_SECONDS):
                continue
            raise TimeoutError(f"no answer within {ANSWER_SECONDS} s") from None
        if not data:
            return
        *lines, rest = (rest + data).split(b"\n")
        heard = heard or _DONE.encode() in lines
        yield from (line.decode(errors="replace") for line in lines)


def _file_lines(source: Seat, part: re.Match[str], texts: list[str], *, in_logfile: bool) -> list[LogLine]:
    zone = part["zone"]
    minutes = int(zone[:3]) * 60 + int(zone[0] + zone[3:])
    times = times_in_file(texts, int(part["modified"]) * SECOND, minutes * 60 * SECOND)
    return [LogLine(moment, source, text, in_logfile) for moment, text in zip(times, texts, strict=True)]


def _text(value: Any) -> str:
    """A field of the journal. One with control characters is a list of bytes, and a repeated one a list of values."""
    if isinstance(value, list):
        is_bytes = all(isinstance(item, int) for item in value)
        return bytes(value).decode(errors="replace") if is_bytes else " ".join(map(_text, value))
    return value or ""
