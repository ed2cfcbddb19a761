"""The pages of `docs/`. The wheel contains them, so that messages can refer to them on every machine."""

from __future__ import annotations

from shardwright.app.project.files import source_directory


def page(name: str) -> str | None:
    """Return the text of a page by its name without suffix, such as ``growing``; None if there is no such page."""
    pages = (file for file in (source_directory() / "docs").iterdir() if file.suffix in (".md", ".yaml"))
    return next((file.read_text("utf-8") for file in pages if file.stem == name), None)
