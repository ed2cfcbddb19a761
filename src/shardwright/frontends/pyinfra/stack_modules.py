"""Makes pyinfra's look at the call stack cheap. It calls `inspect.stack` for each operation and host.

For a file that is not in its cache, `inspect` searches all loaded modules, and the first time resolves the path of each.
A deploy script is no module, so it is never in that cache. With our imports, these searches take a tenth of a second.
"""

from __future__ import annotations

import inspect
import sys
import traceback

_CALLED_LATER = ("pyinfra.api.operation", "pyinfra.api.util")


def cache_modules_of_stack() -> None:
    """Put the files of the callers into that cache. Does nothing if this Python has none."""
    cache: dict[str, str] = getattr(inspect, "modulesbyfile", {})
    for frame, _ in traceback.walk_stack(inspect.currentframe()):
        file, names = frame.f_code.co_filename, frame.f_globals
        cache.setdefault(file, names.get("__name__", "") if names.get("__file__") == file else "")
    for name in _CALLED_LATER:
        if path := getattr(sys.modules.get(name), "__file__", None):
            cache.setdefault(path, name)
