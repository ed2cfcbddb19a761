"""The CRC-64 with which the engines end snapshots and DUMPs."""

from __future__ import annotations

import anycrc

_REDIS = anycrc.Model("CRC64-REDIS")


def crc64(data: bytes, so_far: int = 0) -> int:
    """Return the checksum of `data`, after parts with the checksum `so_far`. It is 0 if they end with their checksum."""
    return int(_REDIS.calc(data, so_far))
