"""Boxes, arrows and text as plain SVG, which a forge and the site show without scripts or downloaded fonts."""

from __future__ import annotations

from html import escape

WIDTH = 760
LINE = 18
INK = "#1f2933"
# Colours only repeat what the text of a box says.
PLAIN, FRAME, PRIMARY, REPLICA, TOOL, DOWN = "#ffffff", "#f3f5f7", "#bfdcff", "#d5f0d8", "#ffedbd", "#ffd6d2"


class Canvas:
    """One picture. Its background is white, so that it is legible on a dark page, too."""

    def __init__(self, title: str, height: int) -> None:
        self._elements = [
            f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{height}" viewBox="0 0 {WIDTH} {height}"'
            f' font-family="Helvetica, Arial, sans-serif" font-size="14" text-anchor="middle" fill="{INK}">',
            "<!-- Generated from scripts/pictures. -->",
            f"<title>{escape(title)}</title>",
            '<marker id="tip" markerWidth="7" markerHeight="6" refX="6" refY="3" orient="auto">'
            '<path d="M0 0L7 3L0 6z"/></marker>',
            f'<rect width="{WIDTH}" height="{height}" rx="6" fill="{PLAIN}"/>',
        ]

    def text(self, x: float, y: float, text: str) -> None:
        """Centre lines on a point. A line that begins with `*` is bold."""
        lines = text.splitlines()
        baseline = y + 5 - LINE * (len(lines) - 1) / 2
        for line in lines:
            weight = ' font-weight="bold"' if line.startswith("*") else ""
            self._elements.append(f'<text x="{x:g}" y="{baseline:g}"{weight}>{escape(line.removeprefix("*"))}</text>')
            baseline += LINE

    def box(self, x: int, y: int, width: int, height: int, text: str, fill: str = PLAIN) -> None:
        place = f'x="{x}" y="{y}" width="{width}" height="{height}"'
        self._elements.append(f'<rect {place} rx="5" fill="{fill}" stroke="#7b8794"/>')
        self.text(x + width / 2, y + height / 2, text)

    def frame(self, x: int, y: int, width: int, height: int, title: str) -> None:
        """A box around other boxes."""
        self.box(x, y, width, height, "", FRAME)
        self.text(x + width / 2, y + LINE, f"*{title}")

    def arrow(self, *points: tuple[int, int]) -> None:
        path = " ".join(f"{x},{y}" for x, y in points)
        stroke = f'fill="none" stroke="{INK}" stroke-width="1.4" marker-end="url(#tip)"'
        self._elements.append(f'<polyline points="{path}" {stroke}/>')

    def svg(self) -> str:
        return "\n".join([*self._elements, "</svg>", ""])
