"""Takes out of `settings` the reserved directives that do no harm, so that the lines of a redis.conf can be pasted.

Such a directive sets its field, says what shardwright writes anyway, or is ignored with a warning. No later code sees
it. Those that stay are refused by `check_setting`, each with its harm.
"""

from __future__ import annotations

import re

from shardwright.engines.reserved_directives import IGNORED, WRITTEN
from shardwright.spec.checks.draft import Draft
from shardwright.spec.checks.hosts import ports_of
from shardwright.spec.schema.document import Fsync, PersistenceSection
from shardwright.spec.schema.security import SecuritySection, TlsSection
from shardwright.spec.values.names import quoted

_PERSISTENCE = {
    "appendonly": ("aof", "yes or no"),
    "appendfsync": ("fsync", "always, everysec or no"),
    "save": ("save", 'pairs of SECONDS CHANGES, both at least 1; or "" for none'),
}
"""The field of each directive in `persistence`, and its valid values."""


def settle(draft: Draft) -> None:
    """Removes the harmless reserved directives from the settings of `draft`. Must run before all checks."""
    settings = draft.sections.get("settings", {})
    names = [key.lower() for key in settings]
    for key, value in list(settings.items()):
        # A directive in two spellings stays, so that it is reported.
        if names.count(key.lower()) == 1 and _take(draft, key, value.lower()):
            del settings[key]


def _take(draft: Draft, key: str, value: str) -> bool:
    """Deals with one setting. Returns false if it is left to the other checks."""
    name = key.lower()
    if name in _PERSISTENCE:
        return _take_persistence(draft, key, value)
    if name == "port":
        return _take_port(draft, value)
    if name == "protected-mode":
        # It matters only for open servers, where `yes` would refuse the clients that `open` admits.
        security = draft.get("security", SecuritySection)
        is_open = security is not None and security.open
        return value == "no" or (value == "yes" and not is_open)
    if value == _written(draft).get(name):
        return True
    reason = IGNORED.get(name)
    if name.startswith("cluster-") and name != "cluster-enabled" and not draft.sharded:
        reason = f"with mode: {draft.mode}, there is no cluster"
    if reason is None:
        return False
    draft.warn("setting-ignored", ("settings", key), f"{name}, which is ignored", "no such line", reason)
    return True


def _written(draft: Draft) -> dict[str, str]:
    """The values that the servers of this spec have anyway."""
    tls = draft.get("tls", TlsSection)
    values = dict(WRITTEN)
    values["cluster-enabled"] = "yes" if draft.sharded else "no"
    values["tls-replication"] = "yes" if tls else "no"
    values["tls-cluster"] = "yes" if tls and draft.sharded else "no"
    if tls is None:
        values["tls-port"] = "0"
    else:
        values["tls-auth-clients"] = tls.auth_clients
    return values


def _take_port(draft: Draft, value: str) -> bool:
    if not re.fullmatch(r"[0-9]{4,5}", value) or not 1024 <= int(value) <= 65_535:
        return False
    # Beside TLS, the engine's `port` is the one without encryption, and ours is not.
    if draft.get("tls", TlsSection) is not None:
        return False
    if not draft.given("port") and not any(host.ports for _, host in draft.hosts):
        draft.sections["port"] = int(value)
    if not draft.hosts:
        return draft.number("port") == int(value)
    first_ports = {port for _, host in draft.hosts for port in ports_of(draft, host)[:1]}
    return first_ports == {int(value)}


def _take_persistence(draft: Draft, key: str, text: str) -> bool:
    field, wanted = _PERSISTENCE[key.lower()]
    value = _persistence_value(field, text)
    section = draft.get("persistence", PersistenceSection)
    if value is None:
        draft.refuse("setting-value", ("settings", key), quoted(text), wanted)
    elif section is not None:
        if field in section.model_fields_set:
            return bool(getattr(section, field) == value)
        draft.sections["persistence"] = section.model_copy(update={field: value})
    return True


def _persistence_value(field: str, text: str) -> bool | str | list[tuple[int, int]] | None:
    """The text of a directive as a value of its field; None if it is invalid."""
    if field == "aof":
        return {"yes": True, "no": False}.get(text)
    if field == "fsync":
        return text if text in tuple(Fsync) else None
    words = text.split()
    if len(words) % 2 or not all(re.fullmatch(r"[1-9][0-9]{0,8}", word) for word in words):
        return None
    return [(int(seconds), int(changes)) for seconds, changes in zip(words[::2], words[1::2], strict=True)]
