"""`Owner`: the deployment that a backup belongs to. Staging and production may share a name and a spec.

It is known by where it runs, not by a stored ID. That would be lost with the hosts, just when a rebuild needs it.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Mapping
from dataclasses import dataclass, field

from shardwright.model.wording import listed


@dataclass(frozen=True, slots=True)
class Owner:
    """A deployment on hosts or in pods. An empty text is not known, or does not apply.

    Attributes:
        cluster: its name.
        servers: on hosts, the address and port of each server, by the name of its seat.
        file: the inventory or spec that lists these hosts, from the top of its project. Two networks may have the same
            addresses.
        namespace: that of its pods.
        kubernetes: a digest of the CA of their Kubernetes cluster.
        signer: on OpenShift, a digest of the API server's own CA. There, `kubernetes` also covers the certificate of
            the ingress, and changes with each renewal.
    """

    cluster: str
    servers: Mapping[str, str] = field(default_factory=dict)
    file: str = ""
    namespace: str = ""
    kubernetes: str = ""
    signer: str = ""

    @property
    def digest(self) -> str:
        """Stands for exactly these values. It changes when the deployment grows."""
        values = [self.cluster, sorted(self.servers.values()), self.file, self.namespace, self.kubernetes]
        return hashlib.sha256(json.dumps(values).encode()).hexdigest()[:16]

    @property
    def is_vague(self) -> bool:
        """Whether it is not known where its pods are, so that it may match several deployments."""
        return not self.servers and not (self.namespace and self.kubernetes)

    def matches(self, other: Owner) -> bool:
        """Whether both are the same deployment, as far as is known."""
        if self.cluster != other.cluster:
            return False
        if self.servers or other.servers:
            return self.shares_servers(other) and _same_file(self.file, other.file)
        same_kubernetes = _agree(self.kubernetes, other.kubernetes) or self.shares_signer(other)
        return _agree(self.namespace, other.namespace) and same_kubernetes

    def shares_signer(self, other: Owner) -> bool:
        """Whether both are known to be in the same OpenShift cluster."""
        return bool(self.signer) and self.signer == other.signer

    def shares_servers(self, other: Owner) -> bool:
        """Whether most servers of the smaller one are in the larger one. A host may move between deployments."""
        ours, theirs = set(self.servers.values()), set(other.servers.values())
        return 2 * len(ours & theirs) > min(len(ours), len(theirs))

    def set_name(self, time: str) -> str:
        """The name of its set that begins at `time`. Its end shows whose set it is, before there is a manifest."""
        suffix = hashlib.sha256(f"{self.digest} {time}".encode()).hexdigest()[:4]
        return f"{self.cluster}-{time}-{suffix}"

    def __str__(self) -> str:
        if self.servers:
            addresses = listed(self.servers.values())
            return f"{self.file} ({addresses})" if self.file else addresses
        kubernetes = self.signer or self.kubernetes
        return f"namespace {self.namespace or '(unknown)'} in Kubernetes cluster {kubernetes or '(unknown)'}"


def _agree(one: str, other: str) -> bool:
    return not one or not other or one == other


def _same_file(one: str, other: str) -> bool:
    """Two runs may have had different working directories."""
    shorter, longer = sorted((one, other), key=len)
    return _agree(one, other) or longer.endswith(f"/{shorter}")
