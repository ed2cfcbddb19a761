"""`Spec`: what a life's `cluster.yml` says, apart from where it runs.

It is flat: each key is the path of a field, such as ``persistence.aof``. So an edit is a mapping, too, and a life can
lose any part of one while it shrinks. A site adds the hosts, and turns the keys of `LAYOUT` into fields of them.
"""

from __future__ import annotations

from dataclasses import dataclass

LAYOUT = {"servers": "hosts.ports", "zones": "hosts.zone", "leaving": "hosts.leaving"}
"""How many servers the hosts have room for, whether they are in zones, and whether the first one is leaving."""
MEMBER_OPERATOR, OPEN_PASSWORD = "shardwright:member:operator", "shardwright:open"
"""The login that still has CONFIG when the spec disables it: docs/operate/users.md."""


def secret(name):
    """The value of the secret with this name."""
    return f"the-secret-{name.lower()}-is-long-enough-for-all"


def sources(name):
    """The ways in which a spec can name this secret."""
    return {"env": name}, {"file": f"{name}.password"}, {"command": ["printenv", name]}


def name_in(source):
    """The name of the secret in one of its `sources`."""
    if "command" in source:
        return source["command"][-1]
    return source.get("env") or source["file"].removesuffix(".password")


@dataclass(frozen=True)
class Spec:
    fields: dict

    def get(self, path, default=None):
        return self.fields.get(path, default)

    def section(self, name):
        """The field with this name, and all fields below it."""
        return {path: value for path, value in self.fields.items() if path == name or path.startswith(f"{name}.")}

    def edited(self, *edits):
        """None takes a field out, with all fields below it. The hosts keep the servers that they have."""
        spec = self
        for edit in edits:
            for path, value in edit.items():
                gone = spec.section(path) if value is None else ()
                kept = {name: old for name, old in spec.fields.items() if name not in gone}
                spec = Spec(kept if value is None else kept | {path: value})
        return Spec(spec.fields | {"servers": max(spec.servers, spec.members)})

    def reverted(self, earlier):
        """The earlier spec. Servers that were added since stay in it, as docs/start/deploying.md says."""
        return earlier.edited({"servers": max(self.servers, earlier.servers)})

    def document(self):
        """The fields as `cluster.yml` nests them."""
        document = {}
        for path, value in self.fields.items():
            # `tls: true` is short for a section without fields.
            if path in LAYOUT or len(self.section(path)) > 1:
                continue
            *parents, last = path.split(".")
            section = document
            for name in parents:
                section = section.setdefault(name, {})
            section[last] = value
        return document

    @property
    def name(self):
        return self.get("name", "cache")

    @property
    def mode(self):
        return self.get("mode", "cluster")

    @property
    def sharded(self):
        return self.mode == "cluster"

    @property
    def engine(self):
        """Product and series."""
        return self.get("engine.product", "valkey"), self.get("engine.version", "9.1")

    @property
    def shards(self):
        return self.get("shards", 3) if self.sharded else 1

    @property
    def replicas(self):
        return self.get("replicas", {"cluster": 1, "sentinel": 2, "standalone": 0}[self.mode])

    @property
    def members(self):
        return self.shards * (1 + self.replicas)

    @property
    def servers(self):
        return self.get("servers", self.members)

    @property
    def port(self):
        return self.get("port", 6379)

    @property
    def primary_name(self):
        return self.get("sentinel.primary_name", self.name)

    @property
    def persistence(self):
        """`aof`, `snapshots` or `none`."""
        if self.get("persistence.aof", True):
            return "aof"
        return "none" if self.get("persistence.save") == [] else "snapshots"

    @property
    def has_tls(self):
        return bool(self.section("tls"))

    @property
    def users(self):
        """The role of each user."""
        return {path.split(".")[1]: role for path, role in self.section("users").items() if path.endswith(".role")}

    def password(self, path="security.password"):
        """The value of a password; empty if the spec has none there."""
        source = self.get(path)
        return secret(name_in(source)) if source else ""

    @property
    def secrets(self):
        """The names of all secrets in it."""
        paths = [path for path in self.fields if path.endswith(("password", ".previous", ".retired"))]
        return [name_in(self.fields[path]) for path in paths]

    @property
    def client_login(self):
        return "default", self.password()

    @property
    def operator_login(self):
        """The user who may do everything, and its password."""
        for name, role in self.users.items():
            if role == "operator" and name != "default":
                return name, self.password(f"users.{name}.password")
        disables_config = 'CONFIG ""' in self.get("settings.rename-command", ())
        if disables_config or (self.get("sentinel.open") and self.password()):
            return MEMBER_OPERATOR, self.password() or OPEN_PASSWORD
        return self.client_login
