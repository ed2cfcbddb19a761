"""Pictures of changes in time. Each lane has spans: a width, a text and a colour."""

from __future__ import annotations

from scripts.pictures.canvas import DOWN, PLAIN, PRIMARY, REPLICA, TOOL, Canvas


def rolling_restart() -> Canvas:
    restart = [(80, "restarts", DOWN), (70, "syncs", PLAIN)]
    lanes = {
        "server A": [(280, "primary", PRIMARY), (90, "hands over", TOOL), *restart, (110, "replica", REPLICA)],
        "server B": [
            (65, "replica", REPLICA),
            *restart,
            (65, "replica", REPLICA),
            (90, "takes over", TOOL),
            (260, "primary", PRIMARY),
        ],
        "clients": [(280, "write to A", PLAIN), (90, "wait briefly", DOWN), (260, "write to B", PLAIN)],
    }
    return _timeline("A rolling restart of one shard", lanes)


def cut_over() -> Canvas:
    phases = [(70, phase, TOOL) for phase in ("check", "copy", "follow")]
    lanes = {
        "you": [(210, "import --from URL", PLAIN), (220, "--cut-over", PLAIN), (100, "switch\nclients", PLAIN)],
        "import": [*phases, (90, "compare", TOOL), (60, "fence", TOOL), (70, "prove", TOOL)],
        "source": [(300, "serves reads and writes", PRIMARY), (330, "serves only reads", PLAIN)],
        "target": [(70, "idle", PLAIN), (360, "receives keys", REPLICA), (200, "ready for clients", PRIMARY)],
        "clients": [
            (300, "write to the source", PLAIN),
            (230, "writes fail: NOREPLICAS", DOWN),
            (100, "write to\nthe target", PLAIN),
        ],
    }
    return _timeline("A live import and its cut-over", lanes)


def _timeline(title: str, lanes: dict[str, list[tuple[int, str, str]]]) -> Canvas:
    canvas = Canvas(title, 86 + 54 * len(lanes))
    canvas.text(425, 22, f"*{title}")
    y = 44
    for name, spans in lanes.items():
        canvas.text(58, y + 22, f"*{name}")
        x = 110
        for width, text, fill in spans:
            canvas.box(x, y, width, 44, text, fill)
            x += width
        y += 54
    canvas.arrow((110, y + 6), (740, y + 6))
    canvas.text(425, y + 22, "time, not to scale")
    return canvas
