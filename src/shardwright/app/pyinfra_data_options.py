"""`read_options`: reads the options of a run from the names and values that a user gives with ``--data``."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path

from shardwright.app import run_options
from shardwright.app.session import Options


def read_options(options: Options, given: Mapping[str, object]) -> Options:
    """Add the given values to the options.

    Args:
        options: the run's options so far.
        given: values by name. Names that are not options are ignored.

    Raises:
        SpecError: a value is not valid.
    """
    allow = run_options.read_consents(str(given.get("allow", "")).split(","))
    return replace(
        options,
        allow=allow,
        bytes_per_second=run_options.read_bandwidth(str(given["bandwidth"])) if "bandwidth" in given else None,
        restart=run_options.read_switch("restart", given.get("restart", "yes")),
        primary=str(given.get("primary", "")),
        even_primaries=run_options.read_switch("rebalance_primaries", given.get("rebalance_primaries", "no")),
        identity=read_path(given, "identity"),
        signers=read_path(given, "signers"),
        server=read_path(given, "server"),
    )


def read_path(given: Mapping[str, object], name: str) -> Path | None:
    """Return the value of `name` as a path; None if it is not given."""
    return Path(str(given[name])).expanduser() if name in given else None
