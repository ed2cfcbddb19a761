"""Stand-ins for engines that are newer than our tables or that we can't get, made of the bundled Valkey."""

from __future__ import annotations

from pathlib import Path

from tests.kit.backups.commands import program
from tests.kit.loopback.servers import bundled_binary

from shardwright.engines import identify_binary

VERSION, FORMAT = "9.9.0", 99
_PROTECTING = """\
#!/bin/sh
if grep -qs '^cluster-enabled' "$1" && ! grep -q '^cluster-bus-port-protected-mode "*no' "$1"; then
    echo 'the cluster bus is neither encrypted nor declared open' >&2
    exit 1
fi
[ ! -f "$1" ] || sed -i '/^cluster-bus-port-protected-mode/d' "$1"
exec {server} "$@"
"""


def future_valkey(directory: Path) -> Path:
    """A server that reports `VERSION`, and whose snapshots have the header of `FORMAT` and a right checksum."""
    return _patched(directory, VERSION, (b"%s%03d\0", b"%%s%03d\0\0" % FORMAT))


def valkey_without_zones(directory: Path) -> Path:
    """A server that reports 7.2.7, and does not start with ``availability-zone``."""
    return _patched(directory, "7.2.7", (b"availability-zone\0", b"availability-none\0"))


def _patched(directory: Path, reported: str, patch: tuple[bytes, bytes]) -> Path:
    _, version = identify_binary(program(bundled_binary(), "--version").decode())
    code = bundled_binary().read_bytes()
    for old, new in ((f"\0{version}\0".encode(), f"\0{reported}\0".encode()), patch):
        assert old in code, old
        assert len(old) == len(new), old
        code = code.replace(old, new)
    server = _program(directory / "bin/valkey-server", code)
    (directory / "lib").symlink_to(bundled_binary().parent.with_name("lib"))
    return server


def bus_protecting(directory: Path) -> Path:
    """A server that starts in cluster mode only with ``cluster-bus-port-protected-mode no``, as Redis 8.12 does."""
    return _program(directory / "valkey-server", _PROTECTING.format(server=bundled_binary()).encode())


def _program(file: Path, code: bytes) -> Path:
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_bytes(code)
    file.chmod(0o755)
    return file
