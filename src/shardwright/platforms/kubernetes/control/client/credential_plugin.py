"""Runs the credential plugin of a kubeconfig (``exec``) as kubectl does, but with a time limit.

Errors never have the plugin's arguments, variables or output, which may be secrets. Credentials are kept until they
expire or are rejected, so a plugin asks a person only once in a run.
"""

from __future__ import annotations

import json
import os
import re
import selectors
import signal
import subprocess
import threading
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import datetime
from pathlib import Path
from typing import Any

from shardwright.report.output import echo
from shardwright.spec.local_files.file_access import start_failure

SECONDS = 60.0
INTERACTIVE_SECONDS = 300.0
"""Time limit if a person can answer."""
_QUIET_SECONDS = 0.5
"""A plugin that is silent for this long may wait for a person, so its messages are shown."""
_LONGEST_OUTPUT = 1 << 20
_QUOTED_ERRORS = 300
_SECRET_NAME = re.compile(r"(secret|passw|token|key)(?!.*(file|dir|path)$)", re.IGNORECASE)
_SHORTEST_SECRET = 4


@dataclass(frozen=True, slots=True)
class Credentials:
    """A token, a certificate and its key in PEM, or both. `expires` is in seconds since 1970."""

    token: str = field(repr=False)
    certificate: str
    key: str = field(repr=False)
    expires: float | None


class PluginFailure(Exception):
    """Why a plugin gave no credentials. `hint` is empty if there is no special one."""

    def __init__(self, why: str, hint: str = "") -> None:
        super().__init__(why)
        self.hint = hint


_known: dict[str, Credentials] = {}
running = threading.Event()
"""Set while a plugin runs. It may have a question on the terminal, which a spinner would overwrite."""


def credentials(
    plugin: Mapping[str, Any], directory: Path, cluster: Mapping[str, Any] | None, *, again: bool
) -> Credentials:
    """Get credentials from a plugin.

    Args:
        plugin: the field ``exec`` of a user.
        directory: that of the user's kubeconfig. A relative path of the plugin starts there.
        cluster: what the plugin is told about the cluster, if it asks for that.
        again: whether to run the plugin even if its last credentials have not expired.

    Raises:
        PluginFailure: there are none.
    """
    command = str(plugin.get("command") or "")
    if not command:
        raise PluginFailure("command is missing")
    words = [str(directory / command) if os.sep in command else command, *map(str, plugin.get("args") or ())]
    own = {item["name"]: str(item.get("value", "")) for item in plugin.get("env") or ()}
    interactive = _is_interactive(plugin.get("interactiveMode") or "IfAvailable")
    request = {
        "kind": "ExecCredential",
        "apiVersion": plugin.get("apiVersion") or "client.authentication.k8s.io/v1",
        "spec": {"interactive": interactive, **({"cluster": cluster} if cluster else {})},
    }
    own["KUBERNETES_EXEC_INFO"] = json.dumps(request, default=str)
    identity = json.dumps([words, own])
    last = _known.get(identity)
    if again or last is None or (last.expires is not None and last.expires <= time.time()):
        _known.pop(identity, None)
        running.set()
        try:
            output = _run(words, {**os.environ, **own}, interactive, str(plugin.get("installHint") or ""))
        finally:
            running.clear()
        _known[identity] = _parse(words[0], output)
    return _known[identity]


def _is_interactive(mode: str) -> bool:
    if mode not in ("Never", "IfAvailable", "Always"):
        raise PluginFailure(f"interactiveMode is {mode}; wanted Never, IfAvailable or Always")
    if mode == "Always" and not os.isatty(0):
        hint = "run this in a terminal, or use a login that asks no questions, such as a service account's token"
        raise PluginFailure("interactiveMode is Always, but standard input is not a terminal", hint)
    return mode != "Never" and os.isatty(0)


def _run(words: Sequence[str], variables: Mapping[str, str], interactive: bool, install_hint: str) -> bytes:
    """The output of the plugin. If it is interactive, it has our standard input and standard error."""
    program, seconds = words[0], INTERACTIVE_SECONDS if interactive else SECONDS
    detached = not interactive and not _has_terminal()  # then its children can be ended with it
    try:
        process = subprocess.Popen(
            words,
            env=variables,
            stdin=None if interactive else subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=None if interactive else subprocess.PIPE,
            start_new_session=detached,
        )
    except OSError as error:
        hint = " ".join(install_hint.split()) or "install it, or correct the command in the kubeconfig"
        raise PluginFailure(f"command {program} can't be started: {start_failure(words[0], error)}", hint) from None
    printed = _Printed([*_secrets(words, variables)])
    with process:
        try:
            printed.collect(process, time.monotonic() + seconds)
            code = process.poll()
        finally:
            if process.poll() is None:
                with suppress(ProcessLookupError, PermissionError):
                    (os.killpg if detached else os.kill)(process.pid, signal.SIGKILL)
    if code == 0:
        printed.show_errors()
        return printed.output
    quote = "" if interactive else f" and said: {printed.last_errors() or 'nothing'}"
    if len(printed.output) > _LONGEST_OUTPUT:
        raise PluginFailure(f"{program} printed more than {_LONGEST_OUTPUT:,} bytes")
    if code is None:
        hint = "if it waits for a login, first run  kubectl get pods  in a terminal"
        raise PluginFailure(f"{program} did not end in {seconds:g} s{quote}", hint)
    raise PluginFailure(f"{program} ended with {code}{quote}")


class _Printed:
    """What a plugin prints. `secrets`, and those in its output, are masked in its messages."""

    def __init__(self, secrets: list[str]) -> None:
        self._secrets = secrets
        self.output = self._errors = self._unshown = b""

    def collect(self, process: subprocess.Popen[bytes], deadline: float) -> None:
        """Read until the process ends, prints too much, or runs out of time. A browser may keep its pipes open."""
        with selectors.DefaultSelector() as selector:
            for pipe in filter(None, (process.stdout, process.stderr)):
                selector.register(pipe, selectors.EVENT_READ)
            while selector.get_map() and len(self.output) <= _LONGEST_OUTPUT and time.monotonic() < deadline:
                ended = process.poll() is not None
                ready = selector.select(0 if ended else _QUIET_SECONDS)
                if not ready:
                    if ended:
                        return
                    self.show_errors()
                for key, _ in ready:
                    if not (chunk := os.read(key.fd, _LONGEST_OUTPUT)):
                        selector.unregister(key.fileobj)
                    elif key.fileobj is process.stdout:
                        self.output += chunk
                    else:
                        self._errors = (self._errors + chunk)[-_LONGEST_OUTPUT:]
                        self._unshown = (self._unshown + chunk)[-_LONGEST_OUTPUT:]
        if len(self.output) <= _LONGEST_OUTPUT:
            with suppress(subprocess.TimeoutExpired):
                process.wait(max(deadline - time.monotonic(), 0))

    def show_errors(self) -> None:
        """Pass on new messages, such as the address and the code for a login in a browser."""
        if self._unshown:
            echo(self._masked(self._unshown), err=True, nl=False)
        self._unshown = b""

    def last_errors(self) -> str:
        """The end of its messages, on one line."""
        return " ".join(self._masked(self._errors).split())[-_QUOTED_ERRORS:]

    def _masked(self, messages: bytes) -> str:
        text, output = messages.decode("utf-8", "replace"), self.output.decode("utf-8", "replace")
        given = re.findall(r'"(?:token|clientKeyData)"\s*:\s*"([^"]+)', output)  # a traced script prints them twice
        for secret in sorted((*self._secrets, *given), key=len, reverse=True):
            if len(secret) >= _SHORTEST_SECRET:
                text = text.replace(secret, "***")
        return text


def _secrets(words: Sequence[str], variables: Mapping[str, str]) -> Iterator[str]:
    """The values of the options and variables whose names suggest a secret."""
    yield from (value for name, value in variables.items() if _SECRET_NAME.search(name))
    for word, following in zip(words[1:], (*words[2:], ""), strict=False):
        name, equals, value = word.partition("=")
        if _SECRET_NAME.search(name) and (equals or name.startswith("-")):
            yield value if equals else following


def _has_terminal() -> bool:
    """Whether a plugin could ask on the terminal, as some do whatever their standard input is."""
    try:
        os.close(os.open("/dev/tty", os.O_RDONLY))
    except OSError:
        return False
    return True


def _parse(program: str, output: bytes) -> Credentials:
    try:
        status = json.loads(output)["status"]
        token, certificate, key = (
            str(status.get(n) or "") for n in ("token", "clientCertificateData", "clientKeyData")
        )
        end = status.get("expirationTimestamp")
        expires = datetime.fromisoformat(end).timestamp() if end else None
    except ValueError, LookupError, TypeError, AttributeError:
        raise PluginFailure(f"{program} printed no valid ExecCredential") from None
    if bool(certificate) != bool(key) or not (token or certificate):
        raise PluginFailure(f"{program} printed neither a token, nor both clientCertificateData and clientKeyData")
    return Credentials(token, certificate, key, expires)
