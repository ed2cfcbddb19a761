"""The limits of all files that users give us, and of the numbers that we expand. docs/reference/limits.md states each.

A limit is far above what people bring. It turns a wrong file or a slip of the finger into a quick refusal. Never lower
one below what a release has accepted and could work with.
"""

from __future__ import annotations

SPEC_BYTES = 1 << 20
"""A spec of 2,000 hosts has about 200 kB."""
SPEC_CHARACTERS = 2 * SPEC_BYTES
"""The text of all keys and values, with aliases expanded."""
SPEC_DEPTH = 16
SPEC_VALUES = 200_000
"""Scalars and containers, with aliases expanded. A spec of 2,000 hosts has about 40,000."""
SPEC_OTHER_VALUES = 10_000
"""The values of a spec outside of its lists of machines."""
SPEC_ENTRIES = 2_000
"""The entries of any list or map. Parsing is slow, so it stops at the first one too many."""
SETTINGS = 500
WRONG_SETTINGS = 50
UNKNOWN_NAMES = 50
"""The search for the name that was meant is slow, so it ends after so many different ones."""
SETTING_CHARACTERS = 4_096

SHARDS = 2_000
REPLICAS = 10
INSTANCES = 256
"""The servers of one host."""
REDIS_SERVERS = 1_000
VALKEY_SERVERS = 2_000
LISTED_SERVERS = 10_000
"""All servers in a spec, with those of hosts that are leaving."""
DIGITS = 18
"""Of a whole number. Every such number fits in 64 bits."""

PATH_BYTES = 4_095
FILE_NAME_BYTES = 255
"""Linux opens no longer path, and none with a longer part."""
PATTERN_CHARACTERS = 1_000

PASSWORD_BYTES = 512
"""That of Redis and Valkey (CONFIG_AUTHPASS_MAX_LEN)."""
PASSWORD_FILE_BYTES = 4_096
"""Also what a password's command may print."""
KEY_BYTES = 64 << 10
"""An ssh key, or the OpenPGP keys of a repository."""
PEM_BYTES = 1 << 20
VAULT_BYTES = 8 << 20
CONFIGURATION_BYTES = 32 << 20
"""A file of another tool: a kubeconfig, its token, or the configuration of ssh."""
BUNDLE_BYTES = 512 << 20
"""All files of a bundle, unpacked."""
BUNDLE_MANIFEST_BYTES = 1 << 20
IMAGE_FILE_BYTES = 1 << 30
"""A file that goes into an image."""

RECORD_BYTES = 16 << 20
"""The manifest of a backup, or another record of ours. That of 2,000 shards has under 2 MB."""
PLAN_BYTES = 100 << 20
"""The most steps come from a removal: each server that stays forgets each that leaves. A million of them fit."""


def is_count(text: str) -> bool:
    """Whether the text is a whole number without a sign, within the limit."""
    return text.isascii() and text.isdecimal() and len(text) <= DIGITS


def path_excess(path: str) -> tuple[str, str] | None:
    """What was found and what is wanted, if no file can have this path; else None."""
    raw = path.encode("utf-8", "replace")
    if len(raw) > PATH_BYTES:
        return f"a path of {len(raw):,} bytes", f"at most {PATH_BYTES:,}"
    if (longest := max(map(len, raw.split(b"/")))) > FILE_NAME_BYTES:
        return f"a path with a name of {longest:,} bytes", f"at most {FILE_NAME_BYTES} between two slashes"
    return None
