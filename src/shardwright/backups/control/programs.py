"""Runs the programs that encrypt, sign and ship backups: age, ssh-keygen, restic and rclone.

They are standard tools, so a backup can be read without shardwright.
"""

from __future__ import annotations

import shutil
import subprocess
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from shardwright.backups.control.child_process import child_process
from shardwright.errors import ApplyError, PlanError
from shardwright.ports import Clock
from shardwright.server.replies import printable

SECONDS, SLOWEST = 300.0, 1e5
"""Time limit of a program: a fixed number of seconds, plus the time for its data at a minimum rate."""
PART = 1 << 18
"""Bytes of a file that are in memory at a time."""
NAMESPACE = "shardwright-backup"
"""Part of each signature, so that one for another purpose does not count."""


def encrypt(plain: Path, target: Path, recipients: Path, clock: Clock) -> None:
    """Encrypt a file for each public key in `recipients`. For errors, see `run`."""
    require("age")
    line = ("age", "--recipients-file", recipients.absolute(), "--output", target.absolute(), plain.absolute())
    try:
        with child_process(line, limit(plain.stat().st_size), clock) as process:
            status, output = process.result()
    except subprocess.TimeoutExpired as error:
        raise _too_slow("age", error) from None
    if status:
        raise _failed("age", output.encode())


def decrypt(file: Path, target: Path, identity: Path) -> None:
    """Decrypt a file with the private key in `identity`. For errors, see `run`."""
    run("age", "--decrypt", "--identity", identity, "--output", target, file, size=file.stat().st_size)


def decrypted(file: Path, identity: Path) -> Iterator[bytes]:
    """Yield the plain content of a file in parts. Nothing is stored; the caller limits the time. See `decrypt`."""
    require("age")
    line = ["age", "--decrypt", "--identity", str(identity.absolute()), str(file.absolute())]
    with subprocess.Popen(line, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as process:
        try:
            assert process.stdout is not None
            yield from iter(partial(process.stdout.read, PART), b"")
            said = process.communicate()[1]
        finally:
            process.kill()
    if process.returncode:
        raise _failed("age", said)


def sign(data: bytes, key: Path) -> bytes:
    """Return the signature of `data`, made with a private ssh key. For errors, see `run`."""
    return run("ssh-keygen", "-Y", "sign", "-n", NAMESPACE, "-f", key, given=data)


def verify(data: bytes, signature: Path, signers: Path) -> None:
    """Check that a key in `signers`, a file in OpenSSH's format ALLOWED SIGNERS, has signed `data`. See `run`."""
    files = ("-f", signers, "-s", signature)
    name = run("ssh-keygen", "-Y", "find-principals", *files).decode().partition("\n")[0]
    run("ssh-keygen", "-Y", "verify", "-n", NAMESPACE, "-I", name, *files, given=data)


def limit(size: int) -> float:
    """Return the seconds that a program may take for `size` bytes."""
    return SECONDS + size / SLOWEST


def run(program: str, *words: str | Path, given: bytes = b"", size: int = 0, seconds: float = 0) -> bytes:
    """Run a program, and return its output.

    Args:
        program: its name.
        words: its arguments.
        given: its input.
        size: the bytes that it works on, which its time limit depends on.
        seconds: another time limit.

    Raises:
        PlanError: ``backup-program-missing``.
        ApplyError: ``backup-program-failed``, with the program's last words. Its `reason` has all of them.
    """
    require(program)
    line = [program, *(str(word.absolute()) if isinstance(word, Path) else word for word in words)]
    try:
        done = subprocess.run(line, input=given, capture_output=True, timeout=seconds or limit(size), check=False)
    except subprocess.TimeoutExpired as error:
        raise _too_slow(program, error) from None
    if done.returncode:
        raise _failed(program, done.stderr or done.stdout)
    return done.stdout


def _too_slow(program: str, error: subprocess.TimeoutExpired) -> ApplyError:
    return _failed(program, f"it did not finish within {error.timeout:,.0f} s".encode())


def _failed(program: str, output: bytes) -> ApplyError:
    words = output.decode("utf-8", "replace")
    text = f"{program} failed: {printable(' / '.join(words.splitlines()[-4:]), 600)}"
    hint = "fix the reported problem, and run again"
    if "No user exists for uid" in words:
        hint = "add this user ID to /etc/passwd; for the jobs of the chart, write it in podSecurityContext.runAsUser"
    return ApplyError("backup-program-failed", text, hint=hint, reason=words)


def require(program: str) -> None:
    """Raise ``backup-program-missing`` if this machine lacks the program."""
    if shutil.which(program) is None:
        package = "openssh-client" if program == "ssh-keygen" else program
        text = f"{program} is not installed on this machine"
        raise PlanError("backup-program-missing", text, hint=f"install it; on Debian: apt-get install {package}")
