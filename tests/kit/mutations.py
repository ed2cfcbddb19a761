"""Damaged copies of a stored file, for tests of its reader."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from random import Random

ODD_VALUES = (
    *(None, True, -1, 0, 0.5, 2**63, 10**400, 1e300, float("nan"), float("inf")),
    *(
        "",
        "x",
        "7",
        "a\0b",
        "\ud800",
        "../x",
        "9" * 5_000,
        "1-0",
        "0001-01-01T00:00:00+23:59",
        "a-20269999T999999Z-0000",
    ),
    *([], [None], ["x"], [[]], [{}], {}, {"x": None}, {"x": "y"}),
)

ODD_WORDS = (
    b"",
    b"x",
    b"-1",
    b"0.5",
    b"nan",
    b"1e999",
    b"9" * 400,
    b"9" * 5_000,
    "\u00b2".encode(),
    b"\xff",
    b"1 2",
    b"\n",
)


def changed_values(value: object) -> Iterator[object]:
    """The value with each of its parts left out, or replaced by each odd value. Of a list, only the first item counts."""
    yield from ODD_VALUES
    if isinstance(value, dict):
        for name, inner in value.items():
            yield {key: other for key, other in value.items() if key != name}
            yield from (value | {name: changed} for changed in changed_values(inner))
    elif isinstance(value, list) and value:
        yield value[1:]
        yield [value[0], *value]
        yield from ([changed, *value[1:]] for changed in changed_values(value[0]))


def changed_bytes(content: bytes, random: Random, count: int) -> Iterator[bytes]:
    """What a disk or a copy does: the content is cut short, has a flipped bit, or lacks a part."""
    yield from (b"", b"\0" * len(content), b"[" * 100_000, b"9" * 5_000, content * 2)
    for _ in range(count):
        at = random.randrange(len(content))
        flipped = bytes([content[at] ^ 1 << random.randrange(8)])
        rest = random.choice([b"", flipped + content[at + 1 :], content[at + random.randrange(1, 40) :]])
        yield content[:at] + rest


def damaged_json(content: bytes, random: Random, most: int) -> list[bytes]:
    """Up to `most` copies with a changed value, and a quarter as many with changed bytes."""
    values = list(changed_values(json.loads(content)))
    chosen = random.sample(values, min(most, len(values)))
    return [*(json.dumps(value).encode() for value in chosen), *changed_bytes(content, random, most // 4)]


def damaged_text(content: bytes, random: Random, most: int) -> list[bytes]:
    """Up to `most` copies with an odd word in place of one, and a quarter as many with changed bytes."""
    changes = [(word.span(), odd) for word in re.finditer(rb"\S+", content) for odd in ODD_WORDS]
    chosen = random.sample(changes, min(most, len(changes)))
    copies = [content[:start] + odd + content[end:] for (start, end), odd in chosen]
    return [*copies, *changed_bytes(content, random, most // 4)]
