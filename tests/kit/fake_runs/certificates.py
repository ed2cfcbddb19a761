"""The certificates of a project, as it renews them and then changes its CA by the steps of docs/operate/tls.md."""

from __future__ import annotations

import json
from dataclasses import replace
from functools import cache
from pathlib import Path
from tempfile import TemporaryDirectory
from unittest.mock import patch

from shardwright.adapters.certificate_files import certificates_of
from shardwright.model.certificates import Certificates
from shardwright.spec.load import loads

_DELETED = {
    "first": "*",
    "renewed": "*.pem",
    "both CAs": "ca.key",
    "of the new CA": "*.pem",
    "only the new CA": "previous.crt",
}
"""What the user deletes before each step."""


@cache
def certificates_by_step() -> dict[str, Certificates]:
    hosts = [{"name": f"h{n}", "address": f"192.0.2.{n}", "instances": 2} for n in (1, 2, 3)]
    fields = {"name": "cache", "engine": "valkey", "security": {"open": True}, "hosts": hosts, "tls": True}
    spec = loads(json.dumps(fields), env={})[0]
    steps = {}
    # In CI, a renewal would derive the same certificates again.
    with TemporaryDirectory() as directory, patch("shardwright.adapters.certificate_files.in_ci", return_value=False):
        spec = replace(spec, tls=replace(spec.tls, own=directory))
        for step, pattern in _DELETED.items():
            if step == "both CAs":
                Path(directory, "ca.crt").rename(Path(directory, "previous.crt"))
            for file in Path(directory).glob(pattern):
                file.unlink()
            # Like a user's own files: servers must get exactly these, also after a revert, and no run writes beside them.
            steps[step] = replace(certificates_of(spec), keepable={}, ca_key="")
    return steps
