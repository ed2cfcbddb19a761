"""The releases that encode some entries of a listpack differently from all others, from `data/releases.toml`. Pure.

Each reads its own data, so only data that moves between releases is at risk. Nothing searches it for such a value: that
would read every list and stream, and a client could write one afterwards.
"""

from __future__ import annotations

from dataclasses import dataclass

from shardwright.engines.advisories import newest_advisory
from shardwright.engines.releases import PRODUCTS, release_data
from shardwright.engines.version import Version, VersionRange
from shardwright.model.report import Finding, Severity

Release = tuple[str, Version | VersionRange]
"""A product, and its version as far as that is known."""
_VALUE = "a list or stream with a value of exactly 16,378 bytes"
_OTHER_RELEASE = "Go back to the release that wrote it, or use one with the fix:  shardwright explain version-faulty"


@dataclass(frozen=True, slots=True)
class _Faulty:
    """The faulty releases of one series. `fixed` and all later releases of the product read both encodings."""

    product: str
    first: Version
    fixed: Version

    def has(self, product: str, version: Version) -> bool:
        return product == self.product and self.first <= version < self.fixed

    @property
    def advised(self) -> Version:
        advisory = newest_advisory(self.product, self.fixed, cluster=True)
        return advisory.fixed if advisory else self.fixed

    def __str__(self) -> str:
        last = Version(*self.fixed.series, self.fixed.patch - 1)
        return f"{self.product.capitalize()} {self.first} to {last}"


def listpack_warning(writer: Release, reader: Release) -> Finding | None:
    """The warning if `reader` may misread the data of `writer`. Of a range, the worst case counts."""
    old_product, old = writer[0], VersionRange.parse(str(writer[1]))
    new_product, new = reader[0], VersionRange.parse(str(reader[1]))
    if old_product == new_product and new.contains(old.low):
        return None  # the servers need no other release
    rows = _faulty_releases()
    faulty_reader = next((row for row in rows if row.has(new_product, new.low)), None)
    faulty_writer = next((row for row in rows if old.is_exact and row.has(old_product, old.low)), None)
    reads_both = any(row.product == new_product and new.low >= row.fixed for row in rows)
    if faulty_reader and not faulty_writer:
        fault, harm = faulty_reader, f"{faulty_reader} can't read {_VALUE} that another release has written"
    elif faulty_writer and not faulty_reader and not reads_both:
        fault, harm = faulty_writer, f"it can't read {_VALUE} that {faulty_writer} have written"
    else:
        return None
    move = f"the data of {old_product} {old} goes to {new_product} {new}".removesuffix(" any")
    text = f"{move}: {harm}. A server with such a value does not start, or crashes"
    hint = f"unless you know that no value has that length, use {fault.product} {fault.advised} or newer"
    return Finding("version-faulty", Severity.WARNING, move, text, hint)


def is_listpack_refusal(words: str) -> bool:
    """Whether these are the words with which an engine refuses data in the other encoding."""
    return "listpack integrity check failed" in words.lower()


def loading_hint(words: str, usual: str, way_out: str = _OTHER_RELEASE) -> str:
    """The hint for an engine that has refused data with these words; `usual` if the fault does not explain them."""
    if not is_listpack_refusal(words):
        return usual
    releases = ", ".join(map(str, _faulty_releases()))
    return f"the data may be intact: {_VALUE} can't move to or from these releases: {releases}. {way_out}"


def _faulty_releases() -> list[_Faulty]:
    releases = []
    for product in PRODUCTS:
        for row in release_data()[product]["listpack_faults"]:
            releases.append(_Faulty(product, Version.parse(row["first"]), Version.parse(row["fixed"])))
    return releases
