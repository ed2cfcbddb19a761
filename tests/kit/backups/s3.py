"""A real S3 server on loopback, and the variables with which rclone and restic reach only that."""

from __future__ import annotations

import socket
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from tests.kit.backups.commands import program
from tests.kit.ports import block
from tests.kit.waiting import wait_for

KEY, SECRET = "test-key", "test-secret"


@contextmanager
def s3_server(directory: Path) -> Iterator[str]:
    """Serve buckets that are kept in `directory`. Provides the URL; for rclone, it is `vault:`.

    Change them only through the server, which caches its listings. With `--dir-cache-time=0`, it would spin.
    """
    program("rclone", "version")
    if b"auth-key" not in _help():
        pytest.skip("this rclone is too old to serve S3")
    (directory / "buckets").mkdir()
    with block(1) as ports, pytest.MonkeyPatch.context() as patch:
        url = f"http://127.0.0.1:{ports[0]}"
        vault = {"TYPE": "s3", "PROVIDER": "Rclone", "ENDPOINT": url, "ACCESS_KEY_ID": KEY, "SECRET_ACCESS_KEY": SECRET}
        variables = {
            **{f"RCLONE_CONFIG_VAULT_{name}": value for name, value in vault.items()},
            "RCLONE_CONFIG": "/dev/null",
            "AWS_ACCESS_KEY_ID": KEY,
            "AWS_SECRET_ACCESS_KEY": SECRET,
            "AWS_DEFAULT_REGION": "us-east-1",
            "AWS_EC2_METADATA_DISABLED": "true",
            "RESTIC_PASSWORD": "test-password",
            "RESTIC_CACHE_DIR": str(directory / "cache"),
        }
        for name, value in variables.items():
            patch.setenv(name, value)
        words = ("rclone", "serve", "s3", "--quiet", f"--addr=127.0.0.1:{ports[0]}", f"--auth-key={KEY},{SECRET}")
        with subprocess.Popen([*words, directory / "buckets"]) as server:
            try:
                wait_for(lambda: _listens(ports[0]), "the S3 server listens")
                yield url
            finally:
                server.kill()


def _help() -> bytes:
    return subprocess.run(["rclone", "serve", "s3", "--help"], capture_output=True, check=False).stdout


def _listens(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0
