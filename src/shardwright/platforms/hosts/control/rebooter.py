"""`Rebooter`: runs the user's command on a host, reboots it, and keeps the note of how far it has come.

Waits ask the host again and again, and ignore failed connections: an upgrade may restart sshd or the network.
"""

from __future__ import annotations

import shlex
from collections.abc import Callable, Iterable
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from shardwright.errors import ApplyError, ObservationError, PlanError
from shardwright.model.input_limits import is_count
from shardwright.model.masking import masked
from shardwright.model.progress import Progress
from shardwright.model.reboot import BootState, Note, Turn
from shardwright.platforms.hosts.control.host_access import unreadable
from shardwright.platforms.hosts.script_errors import subject
from shardwright.platforms.hosts.state.host_questions import script_text
from shardwright.ports import Clock, Shell
from shardwright.spec.model import ClusterSpec, HostSpec
from shardwright.waiting import Wait

FORMAT = "1"
"""Of the note on the hosts."""
SECONDS = 30.0
ASK_SECONDS = 300.0
"""Limit for `needs-restarting`, which may refresh the lists of packages."""
REFUSED_PAUSE = 20.0
"""Seconds after a refused login. A host refuses users while it boots, but may ban an address that fails often."""
_ABSENT = ("host-unreachable", "connection-lost", "host-too-slow")


def own_boot_id() -> str:
    """The boot ID of the machine that runs shardwright; empty if it has none."""
    with suppress(OSError):
        return Path("/proc/sys/kernel/random/boot_id").read_text(encoding="ascii").strip()
    return ""


def control_machine(host: HostSpec, sign: str) -> PlanError:
    """The refusal to reboot the machine that runs shardwright. `sign` says how that is known."""
    text = f"{subject(host)} is the machine that runs this command ({sign}): nothing would wait for its return"
    return PlanError("reboot-own-machine", text, hint="run the command on another machine, and reach this host by ssh")


@dataclass(frozen=True, slots=True)
class Rebooter:
    """Works on one host. Each method may raise `ObservationError` if the host can't be reached.

    Attributes:
        spec: the cluster.
        host: the host.
        shell: runs scripts there.
        reconnect: makes the next script log in again, even if the last login has failed.
        clock: for the waits.
        progress: is told what they wait for.
    """

    spec: ClusterSpec
    host: HostSpec
    shell: Shell
    reconnect: Callable[[], object]
    clock: Clock
    progress: Progress

    @property
    def log(self) -> str:
        """The file with the output of the last command."""
        return f"/var/log/shardwright-reboot-{self.spec.name}.log"

    def look(self) -> BootState:
        """Read the state of the host.

        Raises:
            PlanError: ``reboot-own-machine``. A container shares the boot ID of its machine, and goes down with it.
        """
        output = self.shell.read(self.host, self._script("look"), seconds=SECONDS)
        fields = _fields(output.lines)
        if "end" not in fields or not fields.get("boot"):
            raise unreadable(self.host, "its boot ID could not be read", output)
        if fields["boot"] == own_boot_id():
            raise control_machine(self.host, "it has the same boot ID")
        note = None
        # A note that was cut short has no newline, and swallows the line with its age.
        is_whole = is_count(fields.get("age", "").removeprefix("-"))
        if is_whole and fields.get("format") == FORMAT and fields.get("turn") in list(Turn):
            note = Note(fields.get("job", ""), Turn(fields["turn"]), fields.get("noted-boot", ""), int(fields["age"]))
        code = fields.get("exit", "")
        return BootState(fields["boot"], note, "running" in fields, int(code) if is_count(code) else None)

    def needs_reboot(self) -> bool:
        """Whether the system asks for a reboot.

        Raises:
            PlanError: ``reboot-need-unknown``.
        """
        fields = _fields(self.shell.read(self.host, self._script("needs_reboot"), seconds=ASK_SECONDS).lines)
        if "needed" not in fields:
            text = f"{subject(self.host)} can't tell whether it needs a reboot: {fields.get('unknown') or 'no answer'}"
            hint = "install needs-restarting there (dnf install dnf-utils); or reboot always: leave out if_needed"
            raise PlanError("reboot-need-unknown", text, hint=hint)
        return fields["needed"] == "yes"

    def keep(self, note: Note) -> None:
        """Write the note. Before a host's turn, that also drops the result of an earlier command."""
        text = f"format\t{FORMAT}\njob\t{note.job}\nturn\t{note.turn}\nnoted-boot\t{note.boot}"
        first = "forget_exit && " if note.turn is Turn.WAITING else ""
        self._change("its progress could not be saved", first + shlex.join(("note", text)))

    def forget(self) -> None:
        """Remove the note."""
        self._change("its progress could not be removed", "forget")

    def run(self, command: str, limit: float, *, resumed: bool) -> None:
        """Run the command to its end. If `resumed`, one that an earlier run has started counts, unless it has failed.

        Raises:
            ApplyError: ``reboot-command-failed``.
        """
        earlier = self._await_command(limit)
        if resumed and earlier.exit_code == 0:
            return
        self._change("the command could not be started", shlex.join(("start_command", command)))
        code = self._await_command(limit).exit_code
        if code is None:
            raise self._failed("was cut off, for example by a reboot")
        if code:
            raise self._failed(f"has exited with {code}")

    def reboot(self, boot: str) -> None:
        """Ask for a reboot, unless the host no longer has the ID `boot`.

        Raises:
            ApplyError: ``reboot-refused``.
        """
        if self.look().boot != boot:
            return
        try:
            output = self.shell.change(self.host, self._script(shlex.join(("reboot_now", boot))), seconds=SECONDS)
        except ObservationError as error:
            if error.code not in _ABSENT:
                raise
            return
        if "refused" in _fields(output.lines) and output.errors:  # without words, the shutdown has killed it
            text = f"{subject(self.host)} does not reboot: {' '.join(output.errors)[-300:]}"
            raise ApplyError("reboot-refused", text, hint="remove the cause there, then run the same command again")

    def await_boot(self, boot: str, limit: float) -> str:
        """Wait until the host answers with another ID than `boot`, and return that.

        Raises:
            ApplyError: ``host-not-back``.
        """

        def lack(state: BootState) -> str:
            return "it has not gone down yet" if state.boot == boot else ""

        state, detail = self._await("reboot", lack, limit)
        if state is None:
            text = f"{subject(self.host)} is not back after {limit:.0f} s, so no other host was touched: {detail}"
            hint = "look at its console. When it is up, run the same command again: it continues with this host"
            raise ApplyError("host-not-back", text, hint=hint)
        return state.boot

    def _await_command(self, limit: float) -> BootState:
        state, detail = self._await("patch", lambda state: "the command is running" if state.running else "", limit)
        if state is None:
            text = f"{subject(self.host)}: after {limit:.0f} s, {detail}; it was not stopped, and the host not rebooted"
            hint = f"its output is in {self.log} there. Run the same command again: it waits for this one"
            raise ApplyError("reboot-command-failed", text, hint=hint)
        return state

    def _await(self, verb: str, lack: Callable[[BootState], str], limit: float) -> tuple[BootState | None, str]:
        """The first state without a lack; or, after `limit` seconds, None and the last lack."""
        wait = Wait(self.clock, limit, progress=self.progress, phase=f"{verb} {self.host.name}")
        for waited in wait:
            pause = min(0.2 + waited / 10, 3.0)
            try:
                state = self.look()
                detail = lack(state)
                if not detail:
                    return state, ""
                wait.tell(detail)
            except ObservationError as error:
                detail = f"it does not answer ({error.reason})"
                pause = pause if error.code in _ABSENT else REFUSED_PAUSE
                self.reconnect()
                wait.tell("it does not answer")
            wait.pause = min(pause, limit - wait.waited)
        return None, detail

    def _failed(self, how: str) -> ApplyError:
        lines = self.shell.read(self.host, self._script("last_output"), seconds=SECONDS).lines
        output = "".join(f"\n  {masked(line)[-300:]}" for line in lines)
        text = f"{subject(self.host)}: the command {how}; the host was not rebooted, and no later one was touched"
        hint = f"its output is in {self.log} there. Remove the cause, then run the same command again"
        return ApplyError("reboot-command-failed", text + output, hint=hint)

    def _change(self, failure: str, call: str) -> None:
        output = self.shell.change(self.host, self._script(f"{call} && line end ''"), seconds=SECONDS)
        if "end" not in _fields(output.lines):
            raise unreadable(self.host, failure, output)

    def _script(self, call: str) -> str:
        state = f"/var/lib/shardwright-reboot-{self.spec.name}"
        library = script_text("other_users.sh") + script_text("reboot.sh")
        return f"state={shlex.quote(state)} log={shlex.quote(self.log)}\n{library}\n{call}\n"


def _fields(lines: Iterable[str]) -> dict[str, str]:
    return {name: value for name, _, value in (line.partition("\t") for line in lines)}
