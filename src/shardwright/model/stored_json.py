"""`Stored`: reads the JSON that some release has written, such as a manifest or a record.

A disk, a person or another program may have changed it since. So each value is checked when it is read, and whatever is
wrong raises one kind of error, a `ValueError` that names the field. Fields that nobody asks for are ignored.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from shardwright.model.slots import SlotSet

_LAST_SECOND = 253_402_300_799
"""The end of the year 9999, after which no time can be printed."""
_KINDS = {str: "text", int: "a whole number", float: "a fraction", bool: "true or false", list: "a list", dict: "a map"}


@dataclass(frozen=True, slots=True)
class Stored:
    """A JSON value, and its `place` in the document, such as ``shards[0].size``."""

    value: object
    place: str = ""

    @classmethod
    def parse(cls, text: str | bytes, *formats: int) -> Stored:
        """Parse a document. If `formats` are given, its field ``format`` must be one of them."""
        try:
            document = cls(json.loads(text))
        except RecursionError:
            raise ValueError("JSON that is nested too deeply") from None
        except ValueError as error:
            raise ValueError(f"no JSON: {error}") from None
        if formats and (found := document["format"].integer) not in formats:
            raise ValueError(f"its format is {found}, wanted {' or '.join(map(str, formats))}")
        return document

    def __getitem__(self, name: str) -> Stored:
        field = self.get(name, None)
        if name not in self.mapping:
            raise ValueError(f"{field.place} is missing")
        return field

    def __iter__(self) -> Iterator[Stored]:
        for index, item in enumerate(self._of(list)):
            yield Stored(item, f"{self.place}[{index}]")

    def get(self, name: str, default: object) -> Stored:
        """A field of a map that older releases did not write."""
        return Stored(self.mapping.get(name, default), f"{self.place}.{name[:60]}".removeprefix("."))

    def items(self) -> Iterator[tuple[str, Stored]]:
        """The names and values of a map."""
        return ((name, self[name]) for name in self.mapping)

    @property
    def mapping(self) -> dict[str, Any]:
        """A map as it is, without a check of its values."""
        return self._of(dict)

    @property
    def text(self) -> str:
        """A text."""
        return self._of(str)

    @property
    def texts(self) -> tuple[str, ...]:
        """A list of texts."""
        return tuple(item.text for item in self)

    @property
    def texts_by_name(self) -> dict[str, str]:
        """A map of texts."""
        return {name: item.text for name, item in self.items()}

    @property
    def flag(self) -> bool:
        """True or false."""
        return self._of(bool)

    @property
    def integer(self) -> int:
        """A whole number that fits in 64 bits, with or without a sign."""
        if abs(number := self._of(int)) >> 64:
            raise self.wrong("a number of at most 64 bits")
        return number

    @property
    def count(self) -> int:
        """An `integer` that is not negative."""
        if (number := self.integer) < 0:
            raise self.wrong("0 or more")
        return number

    @property
    def seconds(self) -> float:
        """A duration, or a time in seconds since 1970."""
        number = self.value if isinstance(self.value, float) else self.integer
        if not 0 <= number <= _LAST_SECOND:
            raise self.wrong("seconds")
        return float(number)

    @property
    def time(self) -> str:
        """A time in ISO 8601, as it is written."""
        if seconds_at(self.text) is None:
            raise self.wrong("a time such as 2026-01-31T03:00:00Z")
        return self.text

    @property
    def slots(self) -> SlotSet:
        """Hash slots, as `SlotSet` prints them."""
        text = self.text
        try:
            return SlotSet.parse(text)
        except ValueError:
            raise self.wrong("slots such as 0-5460,6000") from None

    def wrong(self, wanted: str) -> ValueError:
        """The error for a value of the right type that makes no sense. It quotes nothing: records may hold passwords."""
        return ValueError(f"{self.place or 'its content'} is not {wanted}")

    def _of[T](self, kind: type[T]) -> T:
        if type(self.value) is not kind:
            found = _KINDS.get(type(self.value), "null")
            raise ValueError(f"{self.place or 'its content'} is {found}, wanted {_KINDS[kind]}")
        return self.value


def seconds_at(time: str) -> float | None:
    """The seconds since 1970 at a time in ISO 8601; None if the text is no such time."""
    try:
        seconds = datetime.fromisoformat(time).timestamp()
    except ValueError, OverflowError:
        return None
    return seconds if 0 <= seconds <= _LAST_SECOND else None
