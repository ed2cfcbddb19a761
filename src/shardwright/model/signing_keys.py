"""Reads OpenPGP public keys (RFC 9580) far enough to tell their fingerprints. Pure.

Hosts often have no gpg. This checks no signature: apt and rpm do, with exactly the packets that were read here.
"""

from __future__ import annotations

import base64
import hashlib
import re
from collections.abc import Iterator
from dataclasses import dataclass, field

from shardwright.model.input_limits import KEY_BYTES

_PUBLIC_KEY = 6
_PARTS = (2, 12, 13, 14, 17)
"""Packets that belong to the key before them: signature, trust, user ID, subkey, user attribute."""
_BLOCK = re.compile(rb"-----BEGIN PGP PUBLIC KEY BLOCK-----(.*?)-----END PGP PUBLIC KEY BLOCK-----", re.DOTALL)
_BASE64_LINE = re.compile(rb"[A-Za-z0-9+/]+={0,2}|={1,2}")


@dataclass(frozen=True, slots=True)
class SigningKeys:
    """The content of a key file: the fingerprint of each primary key, and all packets as base64."""

    fingerprints: tuple[str, ...]
    packets: str = field(repr=False)

    @classmethod
    def parse(cls, content: bytes) -> SigningKeys:
        """Read a binary or armored key file.

        Raises:
            ValueError: it holds anything but public keys. The text says what.
        """
        if len(content) > KEY_BYTES:
            raise ValueError(f"more than {KEY_BYTES:,} bytes")
        binary = content if content[:1] >= b"\x80" else b"".join(map(_decoded, _BLOCK.findall(content)))
        fingerprints = []
        for tag, body in _packets(binary):
            if tag == _PUBLIC_KEY:
                fingerprints.append(_fingerprint(body))
            elif tag not in _PARTS or not fingerprints:
                raise ValueError(f"an OpenPGP packet of type {tag}, which is not part of a public key")
        if not fingerprints:
            raise ValueError("no OpenPGP public key")
        return cls(tuple(dict.fromkeys(fingerprints)), base64.b64encode(binary).decode())

    def other_than(self, pinned: tuple[str, ...]) -> tuple[str, ...]:
        """The fingerprints that are not among `pinned`."""
        return tuple(fingerprint for fingerprint in self.fingerprints if fingerprint not in pinned)

    @property
    def armored(self) -> str:
        """The keys as text, which rpm needs."""
        checksum = base64.b64encode(_crc24(base64.b64decode(self.packets)).to_bytes(3)).decode()
        lines = "\n".join(self.packets[at : at + 64] for at in range(0, len(self.packets), 64))
        return f"-----BEGIN PGP PUBLIC KEY BLOCK-----\n\n{lines}\n={checksum}\n-----END PGP PUBLIC KEY BLOCK-----\n"


def _decoded(block: bytes) -> bytes:
    """The bytes of an armored block, without its headers and its checksum."""
    lines = (line.strip() for line in block.splitlines())
    try:
        return base64.b64decode(b"".join(line for line in lines if _BASE64_LINE.fullmatch(line)))
    except ValueError:
        raise ValueError("a damaged key") from None


def _packets(binary: bytes) -> Iterator[tuple[int, bytes]]:
    at = 0
    while at < len(binary):
        tag, header, length = _header(binary[at : at + 6].ljust(6, b"\0"))
        start = at + header
        at = start + length
        if at > len(binary):
            raise ValueError("a key that is cut off")
        yield tag, binary[start:at]


def _header(octets: bytes) -> tuple[int, int, int]:
    """The type of a packet, the length of its header, and that of its body."""
    first, second = octets[:2]
    if first & 0xC0 == 0x80 and first & 3 != 3:
        size = 1 << (first & 3)
        return (first >> 2) & 15, 1 + size, int.from_bytes(octets[1 : 1 + size])
    if first & 0xC0 == 0xC0:
        if second < 192:
            return first & 63, 2, second
        if second < 224:
            return first & 63, 3, ((second - 192) << 8) + octets[2] + 192
        if second == 255:
            return first & 63, 6, int.from_bytes(octets[2:6])
    raise ValueError("a damaged key")


def _fingerprint(body: bytes) -> str:
    if body[:1] == b"\x04":
        return hashlib.sha1(b"\x99" + len(body).to_bytes(2) + body).hexdigest().upper()  # noqa: S324 - the standard
    if body[:1] == b"\x06":
        return hashlib.sha256(b"\x9b" + len(body).to_bytes(4) + body).hexdigest().upper()
    raise ValueError("a key that has neither version 4 nor 6")


def _crc24(binary: bytes) -> int:
    crc = 0xB704CE
    for byte in binary:
        crc ^= byte << 16
        for _ in range(8):
            crc <<= 1
            if crc & 0x1000000:
                crc ^= 0x1864CFB
    return crc
