"""`FakeApi`: the objects of one namespace, and the requests for them. Only shardwright applies, so no fields conflict."""

from __future__ import annotations

import json
from base64 import b64encode
from collections import Counter, defaultdict
from datetime import UTC, datetime
from functools import lru_cache
from typing import NamedTuple
from urllib.parse import parse_qsl, urlsplit

from tests.kit.fake_cluster.clock import VirtualClock
from tests.kit.fake_cluster.reports import EPOCH_MS

from shardwright.platforms.kubernetes.control.client.api import COLLECTIONS
from shardwright.spec.text.yaml_lines import load_own

NAMESPACE = "pods"
EPOCH = EPOCH_MS / 1000
"""The time at which the virtual clock starts."""
_KINDS = {f"{kind.lower()}s": kind for kind in COLLECTIONS}
_KINDS |= {"networkpolicies": "NetworkPolicy", "storageclasses": "StorageClass"}


class Write(NamedTuple):
    """A request that is no dry run. `verb` is apply, patch, create, replace or delete."""

    verb: str
    kind: str
    name: str
    body: str
    before: dict | None
    after: dict | None


class Rejection(Exception):
    def __init__(self, code: int, message: str, field: str = "") -> None:
        self.code = code
        self.body = {"kind": "Status", "message": message, "details": {"causes": [{"field": field}] if field else []}}


class FakeApi:
    """Stored objects are never changed in place, so a `Write` keeps its `before` and `after`.

    Attributes:
        objects: by kind and name.
        writes: all requests that have changed something, except those for the lock.
        reads: the number of other requests, by kind. Dry runs count as the kind ``dry run``.
    """

    def __init__(self, clock: VirtualClock) -> None:
        self.clock = clock
        self.objects: dict[str, dict[str, dict]] = defaultdict(dict)
        self.writes: list[Write] = []
        self.reads: Counter[str] = Counter()
        self._applied: dict[tuple[str, str], dict] = {}
        self._version = 0

    @property
    def now(self) -> str:
        return f"{datetime.fromtimestamp(EPOCH + self.clock.now(), UTC):%Y-%m-%dT%H:%M:%SZ}"

    def put(self, kind: str, new: dict) -> dict:
        """Store an object, as a controller or another user would."""
        name = new["metadata"]["name"]
        old = self.objects[kind].get(name)
        if new == old:
            return old
        self._version += 1
        metadata = {"uid": f"uid-{self._version}", "creationTimestamp": self.now, "generation": 1, **new["metadata"]}
        metadata |= {"resourceVersion": str(self._version), "namespace": NAMESPACE}
        if old is not None and old.get("spec") != new.get("spec"):
            metadata["generation"] += 1
        stored = self.objects[kind][name] = {**new, "kind": kind, "metadata": metadata}
        return stored

    def change(self, kind: str, name: str, fields: dict) -> dict:
        return self.put(kind, merged(self.objects[kind][name], fields))

    def delete(self, kind: str, name: str, options: dict | None = None) -> None:
        """Pods and claims only get their mark. The controllers end them."""
        options = options or {}
        if kind in ("Pod", "PersistentVolumeClaim") and options.get("gracePeriodSeconds") != 0:
            self.change(kind, name, {"metadata": {"deletionTimestamp": self.now}})
            return
        uid = self.remove(kind, name)["metadata"]["uid"]
        for dependent in ("Pod", "ControllerRevision") if kind == "StatefulSet" else ():
            for own_name, found in [*self.objects[dependent].items()]:
                if found["metadata"].get("ownerReferences") != [{"uid": uid}]:
                    continue
                if options.get("propagationPolicy") == "Orphan":
                    self.change(dependent, own_name, {"metadata": {"ownerReferences": None}})
                else:
                    self.delete(dependent, own_name)

    def remove(self, kind: str, name: str) -> dict:
        self._applied.pop((kind, name), None)
        return self.objects[kind].pop(name)

    def answer(self, method: str, target: str, body: str, content_type: str) -> tuple[int, dict]:
        """Carry out a request. Returns the status code and the answer."""
        url = urlsplit(target)
        query = dict(parse_qsl(url.query))
        if url.path.endswith("selfsubjectaccessreviews"):
            self.reads["right"] += 1
            return 201, {"status": {"allowed": True}}
        kind, name = _kind_and_name(url.path)
        try:
            if method == "GET":
                self.reads[kind] += 1
                return 200, self._existing(kind, name) if name else self._list(kind, query)
            if "dryRun" in query:
                self.reads["dry run"] += 1
                return 200, self._after_apply(kind, name, _parsed(body))
            return 200, self._write(method, kind, name, body, content_type)
        except Rejection as rejection:
            return rejection.code, rejection.body

    def _existing(self, kind: str, name: str) -> dict:
        if name not in self.objects[kind]:
            raise Rejection(404, f"{kind} {name} not found")
        return self.objects[kind][name]

    def _list(self, kind: str, query: dict[str, str]) -> dict:
        terms = [term for term in query.get("labelSelector", "").split(",") if term]
        objects = [found for _, found in sorted(self.objects[kind].items())]
        items = [found for found in objects if all(_has(found["metadata"].get("labels", {}), term) for term in terms)]
        for term in filter(None, query.get("fieldSelector", "").split(",")):
            items = [found for found in items if _has_field(found, term)]
        return {"metadata": {"resourceVersion": str(self._version)}, "items": items}

    def _write(self, method: str, kind: str, name: str, body: str, content_type: str) -> dict:
        fields = _parsed(body)
        if prefix := fields.get("metadata", {}).get("generateName"):
            fields = merged(fields, {"metadata": {"name": f"{prefix}{self._version}"}})
        name = name or fields["metadata"]["name"]
        before = self.objects[kind].get(name)
        if content_type.startswith("apply"):
            verb = "apply"
            self.put(kind, self._after_apply(kind, name, fields))
            self._applied[kind, name] = fields
        elif method == "PATCH":
            verb = "patch"
            self.put(kind, merged(self._existing(kind, name), fields))
            if (kind, name) in self._applied:
                self._applied[kind, name] = _without(self._applied[kind, name], fields)
        elif method == "DELETE":
            verb, uid = "delete", self._existing(kind, name)["metadata"]["uid"]
            if fields.get("preconditions", {}).get("uid", uid) != uid:
                raise Rejection(409, f"{kind} {name} has another ID")
            self.delete(kind, name, fields)
        else:
            verb = "create" if method == "POST" else "replace"
            self.put(kind, _with_data(fields))
        after = self.objects[kind].get(name)
        if kind != "Lease":
            self.writes.append(Write(verb, kind, name, body, before, after))
        return after or {}

    def _after_apply(self, kind: str, name: str, fields: dict) -> dict:
        old = self.objects[kind].get(name, {})
        new = merged(_without(old, _without(self._applied.get((kind, name), {}), fields)), fields)
        new.pop("apiVersion")
        if kind == "StatefulSet" and old and _claim_templates(old) != _claim_templates(new):
            raise Rejection(422, "updates to these fields are forbidden", "spec.volumeClaimTemplates")
        if kind == "Service":
            new = merged({"spec": {"clusterIP": address_of(name)}}, new)
        if kind == "Service" and new["spec"].get("type") == "LoadBalancer":
            ingress = [{"ip": "192.0.2.{}".format("".join(address_of(name).split(".")[2:]).lstrip("0") or "100")}]
            new = merged(new, {"status": {"loadBalancer": {"ingress": ingress}}})
        if new == old:
            return old
        owned = {f"f:{part}": {} for part in ("data", "spec") if part in fields}
        writer = {"manager": "shardwright", "operation": "Apply", "time": self.now, "fieldsV1": owned}
        return merged(new, {"metadata": {"managedFields": [writer]}})


def address_of(service: str) -> str:
    """Unlike a real Service, one that is created again gets the same address."""
    numbers = [word for word in service.split("-") if word.isdecimal()]
    return "10.96.{}.{}".format(*["0", *numbers][-2:]) if numbers else "10.97.0.1"


def merged(old: dict, fields: dict) -> dict:
    """A merge patch: None removes a field, and a list replaces the whole list."""
    new = dict(old)
    for name, value in fields.items():
        if value is None:
            new.pop(name, None)
        elif isinstance(value, dict):
            new[name] = merged(old[name] if isinstance(old.get(name), dict) else {}, value)
        else:
            new[name] = value
    return new


def _with_data(fields: dict) -> dict:
    """The API server stores the `stringData` of a Secret as `data`."""
    data = {key: b64encode(text.encode()).decode() for key, text in fields.get("stringData", {}).items()}
    return merged(fields, {"stringData": None, "data": data}) if data else fields


def _without(old: dict, fields: dict) -> dict:
    new = {}
    for name, value in old.items():
        if name not in fields:
            new[name] = value
        elif isinstance(value, dict) and isinstance(fields[name], dict) and (rest := _without(value, fields[name])):
            new[name] = rest
    return new


def _claim_templates(stateful_set: dict) -> list | None:
    return stateful_set["spec"].get("volumeClaimTemplates")


def _has(labels: dict[str, str], term: str) -> bool:
    name, equals, value = term.partition("=")
    if equals:
        return labels.get(name) == value
    return name[1:] not in labels if name.startswith("!") else name in labels


def _has_field(found: dict, term: str) -> bool:
    """`term` is PATH=VALUE or PATH!=VALUE."""
    path, _, wanted = term.partition("=")
    value = found
    for name in path.removesuffix("!").split("."):
        value = value.get(name, {})
    return value != wanted if path.endswith("!") else value == wanted


def _kind_and_name(path: str) -> tuple[str, str]:
    words = path.partition("/v1/")[2].removeprefix(f"namespaces/{NAMESPACE}/").split("/")
    return _KINDS[words[0]], "".join(words[1:2])


@lru_cache(maxsize=1024)
def _parsed(text: str) -> dict:
    return json.loads(text) if text.startswith("{") else json.loads(json.dumps(load_own(text)))
