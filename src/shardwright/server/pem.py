"""Reads PEM as editors and exports save it, and writes it as OpenSSL does. Pure.

Libraries differ in what they tolerate, and some skip a block that they can't read. So servers, scripts and shardwright's
own connections all get the same strict form.
"""

from __future__ import annotations

import codecs
import re

_BEGIN = r"(?:^|(?<=-----))[ \t]*-----BEGIN "
_BLOCK = re.compile(_BEGIN + r"([A-Z0-9 ]+)-----([A-Za-z0-9+/=\s]*)-----END \1-----", re.MULTILINE)
_WIDTH = 64


def decode(raw: bytes) -> str:
    """Return the text of a file in UTF-8, or in UTF-16 as Windows PowerShell writes it."""
    wide = raw.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))
    return raw.decode("utf-16" if wide else "utf-8", "replace")


def public_part(text: str) -> str:
    """Return all blocks but private keys, without the text around them. A damaged text is returned as it is."""
    return _rewrite(text, keys=False)


def private_part(text: str) -> str:
    """Return the private keys. A text that is damaged, or has the headers of an encrypted key, is returned as it is."""
    return _rewrite(text, keys=True)


def _rewrite(text: str, *, keys: bool) -> str:
    lines = text.replace("\ufeff", "").replace("\u00a0", " ").replace("\r", "\n")
    lines = lines.replace("\\r", "\n").replace("\\n", "\n")  # copied from JSON
    blocks = _BLOCK.findall(lines)
    if len(blocks) != len(re.findall(_BEGIN, lines, re.MULTILINE)):
        return text
    return "".join(_block(label, body) for label, body in blocks if label.endswith("PRIVATE KEY") == keys) or text


def _block(label: str, body: str) -> str:
    data = "".join(body.split())
    lines = (data[start : start + _WIDTH] for start in range(0, len(data), _WIDTH))
    return "\n".join((f"-----BEGIN {label}-----", *lines, f"-----END {label}-----\n"))
