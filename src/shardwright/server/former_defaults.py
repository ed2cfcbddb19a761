"""The defaults that earlier releases gave servers with an append-only file. These stay healthy until a deploy. Pure."""

from __future__ import annotations

from typing import NamedTuple


class FormerDefault(NamedTuple):
    """What a server does with the former value, and what users must know of today's."""

    effect: str
    change: str


FORMER_DEFAULTS = {
    # Up to 0.5.0:
    ("save", "3600 1 300 100 60 10000", "3600 1"): FormerDefault(
        "takes more snapshots than wanted", "beside the append-only file, dump.rdb can now be an hour old"
    ),
}
"""By the setting, its former default, and today's."""
