"""Decides which StorageClass new claims get, and reports the claims of another class than `cluster.yml` names. Pure.

No run moves a volume. And a class that makes none would keep a lost member from coming back. So the StatefulSets keep
their class until the wanted one is known to work: a member has a volume of it, or the user has tried it.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass

from shardwright.model.drift import Drift, Fix, Truth
from shardwright.model.report import Finding, Severity
from shardwright.model.wording import count
from shardwright.platforms.kubernetes.pod_names import declared_seats, pods_of
from shardwright.platforms.kubernetes.pods import Object
from shardwright.spec.model import ClusterSpec

TRIED = "shardwright/tried-class"
"""The annotation of claims that names a class whose trial has passed. The user sets it."""
_PAGE = "shardwright explain storage-class"


@dataclass(frozen=True, slots=True)
class VolumeClasses:
    """The StorageClasses of a cluster. An empty name stands for the default class.

    Attributes:
        cluster: its name.
        wanted: the class in `cluster.yml`.
        for_new_claims: the class that a deploy gives the StatefulSets.
        is_new: whether they have another one now.
        unmoved: the class of each member's claim that has to move, by the name of the claim.
    """

    cluster: str
    wanted: str
    for_new_claims: str
    is_new: bool
    unmoved: Mapping[str, str]

    def findings(self) -> Iterator[Finding]:
        """One warning for all claims that have to move."""
        if not self.unmoved:
            return
        first = min(self.unmoved)
        text = (
            f"cluster.yml asks for {_words(self.wanted)}, but {count(len(self.unmoved), 'claim has', 'claims have')} "
            f"another: {first} has {_words(self.unmoved[first])}"
        )
        if self.for_new_claims == self.wanted:
            hint = f"no deploy moves volumes; to move them, see  {_PAGE}"
        elif self.wanted:
            text += ". New claims keep the old class, too, until you have tried the new one"
            hint = f"put kubernetes.storage back; or try the class, and move the volumes:  {_PAGE}"
        else:
            text += ". New claims keep that class, too"
            hint = f"name the class in kubernetes.storage.storageClassName; to move to another, see  {_PAGE}"
        yield Finding("volumes-changed", Severity.WARNING, self.cluster, text, hint)

    def drift(self) -> Iterator[Drift]:
        """A row for each claim that has to move."""
        wanted, hint = self.wanted or "the default", f"to move it, see  {_PAGE}"
        for name, found in self.unmoved.items():
            subject = f"PersistentVolumeClaim {name}"
            yield Drift("drift-object", Truth.FILE, subject, "class", wanted, found or "none", Fix.PERSON, hint)


def volume_classes(spec: ClusterSpec, stateful_sets: Collection[Object], claims: Mapping[str, Object]) -> VolumeClasses:
    """Compare `cluster.yml` with the cluster's StatefulSets and claims, as the API server has them."""
    kube = pods_of(spec)
    wanted = kube.storage_class
    present = {template_class(one) for one in stateful_sets}
    # These have no provisioner that a trial could ask. A change to them, or from volumes without a class, is refused.
    if kube.empty_dir or kube.export is not None or kube.local or None in present:
        return VolumeClasses(spec.name, wanted, wanted, is_new=False, unmoved={})

    in_sets = {name for name in present if name is not None}
    own = (f"data-{seat.name}" for seat in declared_seats(spec))
    classes = {name: class_of(claims[name]) for name in own if name in claims}
    for_new_claims = _class_for_new_claims(wanted, in_sets, claims.values())
    # A claim has the name of the default class, which may have changed since. So any is taken for the default.
    is_default = not wanted and not for_new_claims
    unmoved = {} if is_default else {name: found for name, found in classes.items() if found != wanted}
    return VolumeClasses(spec.name, wanted, for_new_claims, bool(in_sets - {for_new_claims}), unmoved)


def _class_for_new_claims(wanted: str, in_sets: Collection[str], claims: Collection[Object]) -> str:
    working = {class_of(claim) for claim in claims if claim["spec"].get("volumeName")} - {""}
    tried = {(claim["metadata"].get("annotations") or {}).get(TRIED) for claim in claims}
    # Without a volume, the old class is no better. It may be the typo that this edit corrects.
    if not working or wanted in (*in_sets, *working, *tried):
        return wanted
    if not wanted:
        # The default has no name to try. It is the way back from a move that is not finished, so it can't wait then.
        return min(working) if working == {*in_sets} and len(working) == 1 else wanted
    # After a removal, only the claims are left.
    return min(in_sets or working)


def class_of(claim: Object) -> str:
    """The class of a claim; empty if it has none."""
    return str(claim["spec"].get("storageClassName") or "")


def template_class(stateful_set: Object) -> str | None:
    """The class that a StatefulSet gives new claims: empty for the default; None if they get none, or it makes none."""
    for template in stateful_set["spec"].get("volumeClaimTemplates") or ():
        name = template["spec"].get("storageClassName")
        return "" if name is None else name or None
    return None


def _words(name: str) -> str:
    return f"StorageClass {name}" if name else "the default StorageClass"
