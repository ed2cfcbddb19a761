"""Recognises a cluster whose restore has not ended: its Secret has the password of `server.restore_access`."""

from __future__ import annotations

import re
from base64 import b64decode

from shardwright.errors import PlanError
from shardwright.model.option_words import ENVIRONMENT
from shardwright.platforms.kubernetes.control.api import Api
from shardwright.server.restore_access import PREFIX, is_restoring
from shardwright.spec.model import ClusterSpec


def is_closed(api: Api, cluster: str) -> bool:
    """Whether the pods start with a password that no client has."""
    fields = (api.get("Secret", cluster) or {}).get("data") or {}
    text = b64decode(fields.get("server.conf", "")).decode("utf-8", "replace")
    return bool(re.search(rf"^requirepass {PREFIX}[0-9a-f]{{64}}$", text, re.MULTILINE))


def refuse_half_restored(api: Api, spec: ClusterSpec) -> None:
    """Keep an ordinary deploy from letting clients in.

    Raises:
        PlanError: ``restore-unfinished``.
    """
    if not is_restoring(spec.security) and is_closed(api, spec.name):
        hint = (
            f"end it: shardwright restore {ENVIRONMENT} --from DIRECTORY  or give up its data: "
            f"shardwright remove {ENVIRONMENT} --data confirm_data={spec.name}"
        )
        raise PlanError("restore-unfinished", f"{spec.name} keeps clients out: a restore has not ended", hint=hint)
