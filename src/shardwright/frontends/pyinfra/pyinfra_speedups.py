"""Skips unnecessary work that pyinfra does for every operation on every host.

The results of pyinfra stay the same. If a version of pyinfra has other names, nothing is skipped.
"""

from __future__ import annotations

import inspect
from functools import cache, partial

from pyinfra.api import arguments, util


def speed_up() -> None:
    """Applies the speedups. Call it once in a process."""
    # pyinfra orders operations by file and line number of their callers. It never uses the text of these lines.
    for name in ("stack", "getframeinfo"):
        if getattr(util, name, None) is getattr(inspect, name):
            setattr(util, name, partial(getattr(inspect, name), context=0))
    # pyinfra derives the arguments that every operation has from its own annotations, which never change.
    if hasattr(arguments, "all_global_arguments"):
        arguments.all_global_arguments = cache(arguments.all_global_arguments)
