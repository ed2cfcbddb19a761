"""Renders templates. No other package turns templates into text.

Knows nothing about clusters or hosts. Templates are in the installed package (`_templates`) or, in a checkout, in
`templates/` at its top. Jinja is imported for the first of them: many commands describe files, and render none.
"""

from __future__ import annotations

from collections.abc import Mapping
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from shardwright.rendering.jinja_renderer import Renderer, Value


@cache
def template_root() -> Path:
    """Return the directory of the templates: in the installed package, or else in the checkout."""
    package = Path(__file__).resolve().parents[1]
    installed = package / "_templates"
    return installed if installed.is_dir() else package.parent.parent / "templates"


@cache
def renderer() -> Renderer:
    """The renderer of the package's own templates."""
    from shardwright.rendering.jinja_renderer import Renderer

    return Renderer(template_root())


def render(template: str, values: Mapping[str, Value]) -> str:
    """Render one of the package's own templates; see `Renderer.render`."""
    return renderer().render(template, values)
