"""`Store`: the keys of one fake server, by slot. Only strings. Each server expires its own keys."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from shardwright.model.slots import slot_of


class Store:
    """Keys with their values and expiry times, in virtual seconds."""

    def __init__(self) -> None:
        self._slots: dict[int, dict[bytes, bytes]] = {}
        self._ends: dict[bytes, float] = {}

    def __len__(self) -> int:
        return sum(map(len, self._slots.values()))

    def load(self, values: Mapping[bytes, bytes], ends: Mapping[bytes, float]) -> None:
        """Replace all keys, and their expiry times."""
        self.clear()
        for key, value in values.items():
            self.put(key, value, ends.get(key))

    def ends(self) -> dict[bytes, float]:
        """A copy of all expiry times."""
        return dict(self._ends)

    def expire(self, now: float) -> None:
        """Delete the keys that have expired."""
        for key in [key for key, end in self._ends.items() if end <= now]:
            self.drop(key)

    def values(self) -> dict[bytes, bytes]:
        """A copy of all keys and values."""
        return {key: value for keys in self._slots.values() for key, value in keys.items()}

    def put(self, key: bytes, value: bytes, ends: float | None = None) -> None:
        """Set a key; `ends` is when it expires."""
        self._slots.setdefault(slot_of(key), {})[key] = value
        self._ends.pop(key, None)
        if ends is not None:
            self._ends[key] = ends

    def get(self, key: bytes, now: float) -> bytes | None:
        """The value of a key; None if it does not exist or has expired."""
        ends = self._ends.get(key)
        if ends is not None and ends <= now:
            self.drop(key)
        return self._slots.get(slot_of(key), {}).get(key)

    def drop(self, key: bytes) -> bool:
        """Delete a key. Returns whether it existed."""
        slot = slot_of(key)
        keys = self._slots.get(slot, {})
        found = keys.pop(key, None) is not None
        self._ends.pop(key, None)
        if found and not keys:
            del self._slots[slot]
        return found

    def slots(self) -> tuple[int, ...]:
        """The slots that have keys, in ascending order."""
        return tuple(sorted(self._slots))

    def in_slot(self, slot: int) -> Mapping[bytes, bytes]:
        """The keys and values in a slot."""
        return self._slots.get(slot, {})

    def drop_slot(self, slot: int) -> None:
        """Delete all keys in a slot."""
        for key in self._slots.pop(slot, {}):
            self._ends.pop(key, None)

    def drop_slots(self, slots: Iterable[int]) -> None:
        """Delete all keys in these slots."""
        for slot in slots:
            self.drop_slot(slot)

    def clear(self) -> None:
        """Delete everything."""
        self._slots.clear()
        self._ends.clear()
