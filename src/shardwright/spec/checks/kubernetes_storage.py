"""The volumes of pods: an existing StorageClass, one that shardwright creates, or directories on NFS or on nodes.

The name of a directory on an NFS server must contain the volume's name. Otherwise a claim that is deleted and created
again can get the old directory with its old data, because NFS servers and clients cache names.
"""

from __future__ import annotations

from shardwright.spec.checks.draft import Draft
from shardwright.spec.checks.security import ssh_login
from shardwright.spec.checks.storage import check_nfs_options
from shardwright.spec.model import HostSpec, NfsExport, StorageClass
from shardwright.spec.schema.document import KubernetesSection, PersistenceSection, VolumeSection

NFS = "nfs.csi.k8s.io"
"""The provisioner of csi-driver-nfs."""
_VOLUME = "${pv.metadata.name}"
_DIRECTORY = "${pvc.metadata.namespace}-${pvc.metadata.name}-" + _VOLUME
_NFS_PARAMETERS = {"subDir": _DIRECTORY, "onDelete": "retain", "mountPermissions": "0777"}
"""On an export with root_squash, `nobody` owns the directories, and the servers' user must be able to write there."""
_NFS_OPTIONS = ("nfsvers=4.1", "hard", "timeo=600", "retrans=2", "noatime")
"""They lack `noresvport`: an export that admits other than reserved ports lets any process pose as the servers' user."""


def check(draft: Draft, section: KubernetesSection) -> None:
    """Adds every problem with the volumes to `draft`."""
    at, volume = ("kubernetes", "storage"), section.storage
    if volume.emptyDir:
        _check_empty_dir(draft, volume)
    elif volume.local:
        _check_local(draft, section)
    elif volume.nfs is not None:
        _check_export(draft, section)
    elif not volume.provisioner:
        for name in ("parameters", "mountOptions"):
            if getattr(volume, name):
                hint = "add  provisioner: nfs.csi.k8s.io;  a class that exists has its own"
                draft.refuse("field-missing", (*at, "provisioner"), "nothing", "a provisioner of volumes", hint)
                return
    elif volume.provisioner == NFS:
        check_nfs_options(draft, (*at, "mountOptions"), volume.mountOptions)
        directory = volume.parameters.get("subDir", _DIRECTORY)
        if _VOLUME not in directory:
            wanted = f"a name that never repeats, with {_VOLUME} in it"
            hint = "a claim that is made again could get the old directory, with the old data"
            draft.refuse("volume-directory-repeats", (*at, "parameters", "subDir"), directory, wanted, hint)


def has_empty_dir(draft: Draft, volume: VolumeSection) -> bool:
    """Whether the pods get no claims. That is the default for a cache with replicas, if it names no storage."""
    is_default = not volume.model_fields_set and bool(draft.number("replicas")) and not _persists(draft)
    return volume.emptyDir or is_default


def _persists(draft: Draft) -> bool:
    persistence = draft.get("persistence", PersistenceSection)
    return persistence is not None and bool(persistence.aof or persistence.save)


def _check_empty_dir(draft: Draft, volume: VolumeSection) -> None:
    at = ("kubernetes", "storage")
    for name in sorted(volume.model_fields_set - {"emptyDir"}):
        hint = "with emptyDir, the pods have no volume claims"
        draft.refuse("volumes-twice", (*at, name), f"emptyDir and {name}", "one of them", hint, key=True)
    if _persists(draft):
        hint = "its files are deleted with each pod; write  persistence: {aof: false, save: []}"
        draft.refuse("volumes-twice", (*at, "emptyDir"), "emptyDir and persistence", "one of them", hint, key=True)


def _check_export(draft: Draft, section: KubernetesSection) -> None:
    """Volumes that shardwright creates have no StorageClass. They belong to no namespace, so their names contain it."""
    at, volume = ("kubernetes", "storage"), section.storage
    check_nfs_options(draft, (*at, "mountOptions"), volume.mountOptions)
    for name in ("storageClassName", "provisioner", "parameters"):
        if getattr(volume, name):
            hint = "nfs uses the directories of an export; a StorageClass makes volumes by itself"
            draft.refuse("volumes-twice", (*at, name), f"nfs and {name}", "one of them", hint, key=True)
    if not section.namespace:
        hint = "add  namespace: default;  volumes are named after it, so that clusters of one name do not share them"
        draft.refuse("field-missing", ("kubernetes", "namespace"), "nothing", "the namespace of the pods", hint)


def _check_local(draft: Draft, section: KubernetesSection) -> None:
    at = ("kubernetes", "storage")
    for name in ("storageClassName", "provisioner", "parameters", "nfs", "mountOptions"):
        if getattr(section.storage, name):
            hint = "local uses directories on the disks of the nodes"
            draft.refuse("volumes-twice", (*at, name), f"local and {name}", "one of them", hint, key=True)
    if not section.nodes:
        hint = "add  nodes: [{name: n1}, ...];  ssh creates the directories there"
        draft.refuse("field-missing", ("kubernetes", "nodes"), "nothing", "the nodes with the disks", hint)


def export_of(draft: Draft, volume: VolumeSection) -> NfsExport | None:
    """The NFS export that holds the volumes; None if a StorageClass makes them."""
    if (nfs := volume.nfs) is None:
        return None
    at = nfs.connect or nfs.server
    host = HostSpec(nfs.server, at, (), connect=at, ssh=ssh_login(draft, nfs.ssh)) if nfs.ssh is not None else None
    options = tuple(volume.mountOptions) or _NFS_OPTIONS
    return NfsExport(nfs.server, nfs.path, options, nfs.directory or nfs.path, host)


def class_of(volume: VolumeSection) -> StorageClass | None:
    """The StorageClass to create; None if the volumes use an existing one."""
    if volume.local:
        return StorageClass("kubernetes.io/no-provisioner")
    if not volume.provisioner:
        return None
    nfs = volume.provisioner == NFS
    parameters = {**(_NFS_PARAMETERS if nfs else {}), **volume.parameters}
    options = volume.mountOptions or (_NFS_OPTIONS if nfs else ())
    return StorageClass(volume.provisioner, tuple(sorted(parameters.items())), tuple(options))
