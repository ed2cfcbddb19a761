"""`local_server`: the one way to run a throw-away server on this machine, and to learn why it has ended.

The server ends with this process, even if that is killed: a shell notices the end of its standard input, and kills it.
"""

from __future__ import annotations

import subprocess
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path

from shardwright.engines.quoting import quote
from shardwright.members.security.tls_phases import BUS_PROTECTED
from shardwright.model.server_modules import Module
from shardwright.server.modules import module_lines
from shardwright.server.replies import printable

_TIED = 'exec 3<&0; "$@" & server=$!; (read -r _ <&3; kill -9 $server) 2>/dev/null & wait $server'
_LOG, _STDERR = "log", "stderr"
_PASSWORDS = ("requirepass", "masterauth")
QUOTED_LINES, QUOTED_CHARACTERS = 4, 800


@dataclass(frozen=True, slots=True)
class LocalServer:
    """A server of `local_server`."""

    _process: subprocess.Popen[bytes]
    _directory: Path
    _passwords: Sequence[str] = field(repr=False)

    @property
    def ended(self) -> bool:
        """Whether its process is gone."""
        return self._process.poll() is not None

    def output(self) -> list[str]:
        """The lines of its log, then those of its standard error."""
        return [*self._lines(_LOG), *self._lines(_STDERR)]

    def last_words(self) -> str:
        """Its last complaints in one line; empty if it runs and has none.

        A server that rejects its configuration has no log yet, and says so only on its standard error.
        """
        logged = (line.partition(" # ")[2] for line in self._lines(_LOG))
        warnings = [*dict.fromkeys(text for text in logged if text and not text.startswith("WARNING"))]
        lines = [*warnings, *self._lines(_STDERR)][-QUOTED_LINES:]
        if self.ended and not lines:
            lines = [*self._lines(_LOG)[-1:], f"exit status {self._process.returncode}"]
        text = " / ".join(lines)
        for password in self._passwords:
            text = text.replace(password, "***")
        return printable(text, QUOTED_CHARACTERS)

    def _lines(self, name: str) -> list[str]:
        with suppress(FileNotFoundError):
            lines = (self._directory / name).read_text("utf-8", "replace").splitlines()
            return [line.strip() for line in lines if line.strip()]
        return []


@contextmanager
def local_server(
    program: Path, directory: Path, settings: Mapping[str, str], modules: Sequence[Module] = ()
) -> Iterator[LocalServer]:
    """Run a server inside a ``with`` block.

    Args:
        program: the server's binary.
        directory: gets its configuration and its output. Only its owner may enter it.
        settings: the directives of the configuration.
        modules: the modules to load, with their paths on this machine.
    """
    settings = {**settings, "logfile": str(directory / _LOG)}
    if settings.get("cluster-enabled") == "yes" and _has_directive(program, BUS_PROTECTED):
        settings[BUS_PROTECTED] = (
            "no"  # or newer versions of Redis start only with TLS; older ones reject the directive
        )
    lines = [f"{name} {value if name == 'replicaof' else quote(value)}" for name, value in settings.items()]
    file = directory / "conf"
    file.write_text("".join(f"{line}\n" for line in (*lines, *module_lines(modules))), "utf-8")
    words = ["sh", "-c", _TIED, "sh", str(program), str(file)]
    with (directory / _STDERR).open("wb") as stderr:
        process = subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, stderr=stderr)
    try:
        yield LocalServer(process, directory, [settings[name] for name in _PASSWORDS if settings.get(name)])
    finally:
        process.communicate()


def _has_directive(program: Path, name: str) -> bool:
    """Look into the binary, as the guard does on hosts: distributions add directives to older versions."""
    try:
        return name.encode() in program.read_bytes()
    except OSError:
        return False  # its start says why
