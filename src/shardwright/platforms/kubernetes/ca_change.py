"""Decides how running pods get from the CAs that they have loaded to those in the Secret of `tls.secret`. Pure.

Servers first trust all CAs, then show the new certificate, and then drop the old CAs. So they never refuse each other,
wherever a run ends. Sentinels and haproxy read their files only at the start, so their containers restart in between.
The pods delete their old files last: as long as any are left, the next run repeats the steps.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum
from hashlib import sha256

from shardwright.model.certificates import PODS, Certificates
from shardwright.model.process import SERVER
from shardwright.model.report import Finding, Severity
from shardwright.model.wording import listed
from shardwright.server.certificates import public_part, trusts

SENTINEL, PROXIES = "sentinel", ("haproxy", "haproxy-reads")


class Handshake(StrEnum):
    """What a client with one set of files finds. See `try_certificates` in `templates/sh/connect_client.sh`."""

    WORKS = "works"
    UNVERIFIED = "unverified"
    REJECTED = "rejected"
    ABSENT = "absent"
    SILENT = "silent"


@dataclass(frozen=True, slots=True)
class FileSet:
    """One version of ``ca.crt``, ``tls.crt`` and ``tls.key``. `name` is their checksum, and `ca` the first as PEM."""

    name: str
    handshake: Handshake
    ca: str


@dataclass(frozen=True, slots=True)
class ContainerFiles:
    """The sets of one container: the `earlier` ones that it has kept, and the one that is `mounted` now."""

    pod: str
    container: str
    earlier: tuple[FileSet, ...]
    mounted: FileSet

    @property
    def sets(self) -> tuple[FileSet, ...]:
        """All of them, the mounted one last."""
        return *self.earlier, self.mounted

    @property
    def refuses_all(self) -> bool:
        """Whether its process runs with files that the pod does not have, or with an expired certificate."""
        return all(one.handshake in (Handshake.UNVERIFIED, Handshake.REJECTED) for one in self.sets)

    def __str__(self) -> str:
        return f"the {self.container} of {self.pod}"


@dataclass(frozen=True, slots=True)
class CaChange:
    """The plan of one change.

    Attributes:
        cas: the CAs that servers trust meanwhile, as PEM.
        servers: for each pod whose server runs, the set that it shows in the first step; empty if that set is gone.
        restarts: the containers to restart. Those of one group restart together.
    """

    cas: str
    servers: Mapping[str, str]
    restarts: tuple[tuple[ContainerFiles, ...], ...]

    @property
    def steps(self) -> list[str]:
        """What it changes, in words."""
        lines = [f"load the new CA in Pod {pod}" for pod in self.servers]
        for group in self.restarts:
            lines += [f"restart {one}: it reads the new CA at the start" for one in group]
        return lines

    def announcement(self, secret: str) -> Finding:
        """What users must know before the first step. The servers can't be asked yet which clients they have."""
        sentences = [f"Secret {secret} has another CA than the running pods: new connections will need its ca.crt"]
        hint = "make your clients trust both CAs, and renew any certificates that they show"
        abrupt = [pod for pod, shown in self.servers.items() if not shown]
        if abrupt and len(self.servers) > 1:
            sentences.append(
                f"There is no valid copy of the old certificate in {listed(abrupt)}, so the servers switch at once, and "
                "refuse new links from each other for that moment"
            )
        if self.restarts:
            hint += ". To avoid the gap next time, see  shardwright explain tls: A new CA in your Secret"
        if self.restarts and any(one.container in PROXIES for one in self.restarts[0]):
            sentences.append("The proxies and Sentinels restart together, and the Service is down until they are back")
        elif self.restarts:
            sentences.append("The Sentinels restart one by one, and may be unable to fail over until the last is back")
        return Finding("clients-affected", Severity.WARNING, "a new CA", ". ".join(sentences), hint)


def name_of_set(wanted: Certificates) -> str:
    """The `FileSet.name` of the Secret's files."""
    leaf = wanted.hosts[PODS]
    return sha256((wanted.ca + leaf.certificate + leaf.key.reveal()).encode()).hexdigest()


def parse_look(pod: str, container: str, lines: Sequence[str]) -> ContainerFiles:
    """Read the output of `look` in `templates/kubernetes/change-ca.sh`, without its last line."""
    sets = []
    for part in "\n".join(("", *lines)).split("\nshardwright-set ")[1:]:
        head, _, ca = part.partition("\n")
        name, handshake = head.split()
        sets.append(FileSet(name, Handshake(handshake), public_part(ca)))
    return ContainerFiles(pod, container, tuple(sets[:-1]), sets[-1])


def plan_ca_change(wanted: Certificates, containers: Sequence[ContainerFiles]) -> CaChange | None:
    """The change that these containers need; None if they have known no other CAs than the wanted ones."""
    wanted_ca = public_part(wanted.ca)
    if not any(_may_have_other_ca(one, wanted_ca) for one in containers):
        return None

    cas, servers = [wanted_ca], {}
    for one in containers:
        # A CA that was only in the Secret for a while, and vouches for no member, gets no trust.
        working = [files for files in one.sets if files.handshake is Handshake.WORKS]
        cas += [files.ca for files in working]
        if one.container == SERVER and one.mounted.handshake is not Handshake.ABSENT:
            # A set with both CAs may work here, although the peers don't accept its certificate yet.
            working.sort(key=lambda files: _accepts(files, wanted))
            servers[one.pod] = working[0].name if working else ""

    restarting = tuple(one for one in containers if must_restart(one, wanted))
    # An old proxy refuses the servers, and a new one the old Sentinels. Taking turns would only prolong the outage.
    has_proxy = any(one.container in PROXIES for one in restarting)
    restarts = (restarting,) if has_proxy else tuple((one,) for one in restarting)
    return CaChange("".join(dict.fromkeys(cas)), servers, restarts)


def must_restart(container: ContainerFiles, wanted: Certificates) -> bool:
    """Whether this is a Sentinel or a proxy that can't talk to servers which have only the wanted files."""
    if container.container == SERVER:
        return False
    for files in container.sets:
        if files.handshake is Handshake.WORKS and not _accepts(files, wanted):
            return True
    return container.mounted.handshake in (Handshake.UNVERIFIED, Handshake.REJECTED)


def obstacle(container: ContainerFiles, wanted: Certificates) -> str:
    """Why the change can't begin yet; empty if this container is no reason."""
    if container.mounted.name != name_of_set(wanted):
        return f"the kubelet has not given {container.pod} the new files"
    if any(files.handshake is Handshake.SILENT for files in container.sets):
        return f"{container} does not answer"
    return ""


def _may_have_other_ca(container: ContainerFiles, wanted_ca: str) -> bool:
    # A proxy keeps its copy until its pod restarts, and accepts no connections with it.
    if container.container in PROXIES:
        return False
    if any(files.ca != wanted_ca for files in container.sets):
        return True
    # Earlier sets of the same CA show that the certificate has only expired.
    return container.refuses_all and not container.earlier


def _accepts(files: FileSet, wanted: Certificates) -> bool:
    return trusts(files.ca, wanted.hosts[PODS].certificate)
