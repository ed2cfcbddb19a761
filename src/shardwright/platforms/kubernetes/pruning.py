"""The annotations that keep Argo CD and Flux from deleting the objects of a cluster. Pure.

Argo CD may take every object with our label ``app.kubernetes.io/instance`` for part of an Application of that name. The
label can't go: it is in the selectors of StatefulSets, and Kubernetes copies it from there to claims.

Both tools read the annotations from the live object. So they are patched in, and are in no manifest. Otherwise an older
version would remove them after a rollback, and each such apply of a Secret would restart the pods that read it.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any

SYNC_OPTIONS = "argocd.argoproj.io/sync-options"
PROTECTION = {
    SYNC_OPTIONS: ("Prune=false", "Delete=false"),
    "argocd.argoproj.io/compare-options": ("IgnoreExtraneous",),  # or the Application stays OutOfSync
    "kustomize.toolkit.fluxcd.io/prune": ("disabled",),
}
"""The options that each annotation needs. Only those of Argo CD are lists."""
_LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration"


def missing_protection(found: Mapping[str, Any]) -> dict[str, str]:
    """The annotations to write to an object, with the options that they have already; empty if none is needed."""
    metadata = found["metadata"]
    annotations = metadata.get("annotations") or {}
    patch = {}
    for name, wanted in PROTECTION.items():
        if name not in annotations:
            patch[name] = ",".join(wanted)
        elif name.startswith("argocd.") and not _is_in_manifest(metadata, name):
            options = [option.strip() for option in annotations[name].split(",") if option.strip()]
            keys = {option.partition("=")[0] for option in options}
            missing = [option for option in wanted if option.partition("=")[0] not in keys]
            if missing:
                patch[name] = ",".join(options + missing)
    return patch


def with_first_protection(text: str) -> str:
    """The manifest of a new object, so that no sync prunes it before the patch. The same text if it has sync options.

    It gets only one of the options: a patch takes over an annotation only if it changes the value.
    """
    if re.search(rf'^    "?{re.escape(SYNC_OPTIONS)}"?:', text, flags=re.MULTILINE):
        return text
    lines = f"  annotations:\n    {SYNC_OPTIONS}: Prune=false\n"
    extended, count = re.subn(r"^  annotations:( \{\})?\n", lines, text, count=1, flags=re.MULTILINE)
    return extended if count else text.replace("\nmetadata:\n", f"\nmetadata:\n{lines}", 1)


def _is_in_manifest(metadata: Mapping[str, Any], annotation: str) -> bool:
    """Whether the user's manifest or patch sets it. Its next apply would undo our change, or fail with a conflict."""
    for writer in metadata.get("managedFields") or ():
        fields = writer.get("fieldsV1", {}).get("f:metadata", {}).get("f:annotations", ())
        if writer.get("operation") == "Apply" and f"f:{annotation}" in fields:
            return True
    return f'"{annotation}"' in metadata["annotations"].get(_LAST_APPLIED, "")
