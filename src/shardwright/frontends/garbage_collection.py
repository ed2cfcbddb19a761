"""Makes Python search for reference cycles less often. Most objects of a run come from imports, and live to its end."""

from __future__ import annotations

import atexit
import gc

NEW_OBJECTS = 500_000
"""Number of new objects between two searches: more than the imports make. Python's default is 2,000."""


def collect_rarely() -> None:
    """Call it before the large imports. There is no search at exit: the owners of open resources close them."""
    gc.set_threshold(NEW_OBJECTS)
    atexit.register(gc.freeze)
