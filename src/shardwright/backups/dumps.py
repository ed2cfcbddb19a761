"""Labels a DUMP of Valkey 9 with the older format that its value has anyway, so that older servers accept it. Pure.

Format 80 is format 11 with more types. A DUMP ends with its format and a CRC-64. That checksum is linear, so another format
changes it by a constant, whatever the value is.
"""

from __future__ import annotations

from shardwright.backups.crc64 import crc64
from shardwright.engines.snapshot_formats import SHARED_FORMAT, VALKEY_FORMAT

FOOTER = 10
"""Bytes of format and checksum."""
_LAST_COMMON_TYPE = 21
_OLD_LABEL, _NEW_LABEL = (number.to_bytes(2, "little") for number in (VALKEY_FORMAT, SHARED_FORMAT))
_CRC_CHANGE = crc64(_OLD_LABEL) ^ crc64(_NEW_LABEL)


def in_common_format(dump: bytes) -> bytes:
    """The same value, labelled as format 11 if it is a DUMP of Valkey 9 with a type of that format."""
    if dump[-FOOTER:-8] != _OLD_LABEL or dump[0] > _LAST_COMMON_TYPE:
        return dump
    crc = int.from_bytes(dump[-8:], "little") ^ _CRC_CHANGE
    return dump[:-FOOTER] + _NEW_LABEL + crc.to_bytes(8, "little")
