"""A local project with one primary, into which a backup is restored."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.kit.ports import block
from tests.kit.projects.local_sentinels import Deployment


@contextmanager
def described(directory: Path, product: str, program: Path, *, sentinels: bool, more: str = "") -> Iterator[Deployment]:
    """A deployment that does not exist yet."""
    with block(3) as ports:
        made = Deployment(directory, ports if sentinels else ports[:1])
        text = made.spec(f"settings: {{repl-diskless-sync-delay: 0}}\n{more}", down_after=30)
        text = text.replace("engine: bundled", f"engine: {{product: {product}, program: {program}}}")
        if not sentinels:
            text = "\n".join(line for line in text.splitlines() if not line.startswith("sentinel:"))
            text = text.replace("mode: sentinel", "mode: standalone")
        made.write(text)
        try:
            yield made
        finally:
            made.end()
