"""The Secret ``NAME.password-history``: the reconciler's copy of each password that comes from a Secret, and the old ones.

Only the reconciler writes it. Every run reads it, so that other commands log in, and leave a rotation as it stands. No
pod mounts it. It has the mark of the cluster, so a removal deletes it.
"""

from __future__ import annotations

import json
from base64 import b64decode, b64encode
from collections.abc import Mapping
from dataclasses import dataclass, replace

from shardwright.adapters import run_metadata
from shardwright.errors import PlanError
from shardwright.model.secret import Secret
from shardwright.model.stored_json import Stored
from shardwright.platforms.kubernetes.control.client.api import Api, if_allowed
from shardwright.platforms.kubernetes.control.records.reconciler_status import create
from shardwright.platforms.kubernetes.control.records.secrets import deployed_users
from shardwright.platforms.kubernetes.ownership import MARK, labels_of
from shardwright.platforms.kubernetes.password_history import OldPassword, PasswordHistory, rotating
from shardwright.spec.model import ClusterSpec

FORMAT = 1
_FIELD = "record.json"


@dataclass(frozen=True, slots=True)
class PasswordRecord:
    """The histories by user, and for how many seconds an old password stays valid."""

    histories: Mapping[str, PasswordHistory]
    keep: int

    @property
    def at_rest(self) -> bool:
        """Whether no password is changing."""
        return all(history.at_rest for history in self.histories.values())


def record_name(cluster: str) -> str:
    """The name of the Secret. The dot keeps it apart from the names of clusters."""
    return f"{cluster}.password-history"


def with_rotations(api: Api, spec: ClusterSpec) -> ClusterSpec:
    """The spec at the present stage of its rotations. Raises the errors of `read_password_record`."""
    if not spec.security.closed:
        return spec
    record = if_allowed(lambda: read_password_record(api, spec.name))
    if record is None or record.at_rest:
        return spec
    cutoff = run_metadata.now().timestamp() - record.keep
    return replace(spec, security=rotating(spec.security, record.histories, deployed_users(api, spec.name), cutoff))


def read_password_record(api: Api, cluster: str) -> PasswordRecord | None:
    """Read the record; None if the cluster has none.

    Raises:
        ShardwrightError: ``object-of-another``, or the API server rejects the request.
    """
    name = record_name(cluster)
    if (found := api.get("Secret", name)) is None:
        return None
    try:
        stored = Stored.parse(b64decode(Stored(found)["data"][_FIELD].text), FORMAT)
        if labels_of(found).get(MARK) == cluster:
            return PasswordRecord({user: _history(one) for user, one in stored["users"].items()}, stored["keep"].count)
    except ValueError:
        pass
    text = f"Secret {name} is not the record of passwords that this version of shardwright writes"
    hint = f"if no password is changing, and nobody else needs it:  kubectl delete secret -n {api.namespace} {name}"
    raise PlanError("object-of-another", text, hint=hint)


def write_password_record(api: Api, cluster: str, record: PasswordRecord) -> None:
    """Create or replace the record."""
    users = {user: _fields(history) for user, history in record.histories.items()}
    text = json.dumps({"format": FORMAT, "keep": record.keep, "users": users})
    name, data = record_name(cluster), {_FIELD: b64encode(text.encode()).decode()}
    if api.get("Secret", name) is None:
        create(api, "Secret", {"metadata": {"name": name, "labels": {MARK: cluster}}, "data": data})
    else:
        api.patch("Secret", name, {"data": data})


def _history(fields: Stored) -> PasswordHistory:
    old = (
        OldPassword(Secret(one["password"].text), None if one["since"].value is None else int(one["since"].seconds))
        for one in fields["old"]
    )
    return PasswordHistory(Secret(fields["wanted"].text), Secret(fields["used"].text), tuple(old))


def _fields(history: PasswordHistory) -> dict[str, object]:
    old = [{"password": one.password.reveal(), "since": one.since} for one in history.old]
    return {"wanted": history.wanted.reveal(), "used": history.used.reveal(), "old": old}
