"""Runs the user's operations on one host in the middle of shardwright's own, as pyinfra's `python.call` does."""

from __future__ import annotations

import inspect
from collections.abc import Callable, Mapping
from contextlib import suppress

import gevent
from pyinfra.api import Host
from pyinfra.api.exceptions import NestedOperationError
from pyinfra.context import ctx_host

from shardwright.app.front_end import Operations
from shardwright.errors import ApplyError
from shardwright.frontends.pyinfra import internals
from shardwright.platforms.hosts.script_errors import subject
from shardwright.spec.model import HostSpec

Function = Callable[[], object]


def nested_operations(functions: Mapping[Host, Function], members: Mapping[str, Host]) -> Operations | None:
    """The `Operations` for these functions; None if there are none. Each host has its own: it has read the script."""
    if not functions:
        return None

    def run(spec: HostSpec, seconds: float) -> None:
        host = members[spec.name]
        if host in functions and (failure := _call(functions[host], host, seconds)):
            text = f"{subject(spec)}: {failure}; the host was not rebooted, and no later one was touched"
            raise ApplyError("reboot-command-failed", text, hint="remove the cause, then run the same command again")

    return Operations("\n".join(sorted({_source(function) for function in functions.values()})), run)


def _call(function: Function, host: Host, seconds: float) -> str:
    """Why the operations have failed; empty if they have not."""
    limit = gevent.Timeout(seconds)
    try:
        with internals.outside_operation(host), ctx_host.use(host), limit:
            function()
    except gevent.Timeout as timeout:
        if timeout is not limit:
            raise
        return f"the operations have not ended after {seconds:.0f} s, and may still run there"
    except NestedOperationError:
        return "an operation has failed; pyinfra's output is above"
    except Exception as error:  # the user's code may raise anything
        return f"the operations have raised {type(error).__name__}: {error}"
    return ""


def _source(function: Function) -> str:
    with suppress(OSError, TypeError):
        return inspect.getsource(function)
    return getattr(function, "__qualname__", type(function).__name__)
