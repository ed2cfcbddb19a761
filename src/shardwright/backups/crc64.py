"""The CRC-64 (Jones) with which the engines end snapshots and DUMPs. Pure.

A CRC is the remainder of a polynomial division. So data can be replaced by shorter data with the same remainder, and
Python's long integers do that for many bytes at once. A loop over each byte would take minutes for a gigabyte.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from functools import cache

_POLYNOMIAL = 0x1AD93D23594C935A9
_REFLECTED = 0x95AC9329AC4BC9B5
"""The polynomial without its highest term, with its bits reversed."""
_REVERSED_BITS = bytes(int(f"{byte:08b}"[::-1], 2) for byte in range(256))
_BLOCK = 8192
"""Bytes; a power of two."""
_KEPT = _BLOCK + 8
"""Bytes that stand for all data so far."""


def crc64(data: bytes) -> int:
    """Return the checksum of a few bytes."""
    crc = 0
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = (crc >> 1) ^ (_REFLECTED if crc & 1 else 0)
    return crc


def crc64_of_parts(parts: Iterable[bytes]) -> int:
    """Return the checksum of long data. It is 0 for data that ends with its own checksum."""
    kept, mask, shifts = 0, (1 << 8 * _KEPT) - 1, _overflow_terms()
    for part in _shortened(parts):
        data = part.translate(_REVERSED_BITS)
        for start in range(0, len(data), _BLOCK):
            block = data[start : start + _BLOCK]
            kept = (kept << 8 * len(block)) | int.from_bytes(block)
            overflow = kept >> 8 * _KEPT
            kept &= mask
            for shift in shifts:
                kept ^= overflow << shift
    return crc64(kept.to_bytes(_KEPT).translate(_REVERSED_BITS))


def _shortened(parts: Iterable[bytes]) -> Iterator[bytes]:
    """Yield at most 65 blocks with the same checksum.

    Squaring the polynomial only spreads its terms. So it also divides whole blocks as if they were bits, without any shift.
    """
    offsets = [63 - term for term in range(64) if _POLYNOMIAL >> term & 1]
    window, rest = list[int](), b""
    for part in parts:
        data = rest + part
        end = len(data) - len(data) % _BLOCK
        for start in range(0, end, _BLOCK):
            window.append(int.from_bytes(data[start : start + _BLOCK]))
            if len(window) > 64:
                first = window.pop(0)
                for offset in offsets:
                    window[offset] ^= first
        rest = data[end:]
    yield from (block.to_bytes(_BLOCK) for block in window)
    yield rest


@cache
def _overflow_terms() -> tuple[int, ...]:
    """The terms of the remainder of the first bit beyond `_KEPT` bytes."""
    remainder = 1
    for _ in range(8 * _KEPT):
        remainder <<= 1
        if remainder >> 64:
            remainder ^= _POLYNOMIAL
    return tuple(term for term in range(64) if remainder >> term & 1)
