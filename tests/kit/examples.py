"""How many examples Hypothesis tries."""

from __future__ import annotations

from hypothesis import settings


def examples(count: int) -> settings:
    """For a property that gets `count` examples with ``--long``, and half as many without."""
    return settings(max_examples=-(-count * settings().max_examples // 100))
