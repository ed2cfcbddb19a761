"""Divides the SCAN of a cluster node into parts that don't wait for each other's cursors. Pure.

The lowest 14 bits of a cursor tell how far a scan is. If the server has a table for each slot, they are the slot.
Otherwise they count upwards in reverse bit order, whatever the size of the table. The engines don't promise that, so
check that each cursor `is_in_order`.
"""

from __future__ import annotations

from dataclasses import dataclass, replace

from shardwright.model.slots import SLOT_COUNT, SlotSet


@dataclass(frozen=True, slots=True)
class ScanPart:
    """A scan that goes on at `cursor`, and ends before position `end` of 16,384. By default, a whole scan."""

    database: int
    cursor: bytes = b"0"
    end: int = SLOT_COUNT
    by_slot: bool = False

    def rest(self, cursor: bytes) -> ScanPart | None:
        """What is left after the page that returned this cursor."""
        if cursor == b"0" or self._position(cursor) >= self.end:
            return None
        return replace(self, cursor=cursor)

    def is_in_order(self, cursor: bytes) -> bool:
        """Whether a page has led forwards. That does not matter for a scan that runs to the server's own end."""
        return self.end == SLOT_COUNT or cursor == b"0" or self._position(cursor) >= self._position(self.cursor)

    def _position(self, cursor: bytes) -> int:
        low_bits = int(cursor) % SLOT_COUNT
        return low_bits if self.by_slot else _reversed(low_bits)


def scan_parts(database: int, count: int, slot_tables: SlotSet | None) -> list[ScanPart]:
    """Up to `count` parts of about equal size. `slot_tables` are the server's slots, if it has a table for each."""
    by_slot = slot_tables is not None
    positions = list(slot_tables or range(SLOT_COUNT))
    starts = sorted({0, *(positions[len(positions) * n // count] for n in range(1, count))})
    parts = []
    for start, end in zip(starts, [*starts[1:], SLOT_COUNT], strict=True):
        cursor = start if by_slot else _reversed(start)
        parts.append(ScanPart(database, b"%d" % cursor, end, by_slot))
    return parts


def _reversed(bits: int) -> int:
    return int(f"{bits:014b}"[::-1], 2)
