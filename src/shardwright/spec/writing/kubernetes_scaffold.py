"""The `cluster.yml` that `shardwright init --platform kubernetes` writes. It names no server and no context."""

from __future__ import annotations

from pathlib import Path

from shardwright.engines.known_modules import KNOWN, image_has_modules
from shardwright.spec.model import Mode
from shardwright.spec.writing.scaffold import (
    ABOUT_CLIENT_LIMIT,
    CLIENT_LIMIT,
    VARIABLE,
    head_lines,
    scalar,
    write_checked,
)

IMAGES = {"valkey": "docker.io/valkey/valkey:9.1", "redis": "docker.io/library/redis:8.8"}
_ABOUT_THE_BUS = "# If your network enforces no NetworkPolicy, add  tls: true,  or  trusted_network: true  to security."


def write_kubernetes_environment(
    directory: Path,
    name: str,
    *,
    engine: str,
    image: str,
    namespace: str,
    shards: int,
    replicas: int,
    force: bool,
    mode: Mode = Mode.CLUSTER,
) -> tuple[Path, Path]:
    """Writes `directory`/`name`/cluster.yml and inventory.py, and returns their paths.

    An empty `image` stands for the official one of the engine. For the other arguments, see `write_environment`.

    Raises:
        SpecError: ``environment-exists``, or the problems that `load` finds in the new file.
    """
    image = image or IMAGES.get(engine, "")
    lines = [
        *head_lines(name, engine, shards, replicas, mode),
        "spread: host # none, host or zone: no two members of a shard share one",
        "",
        "platform: kubernetes",
        "kubernetes: # shardwright explain kubernetes-policies  has the details",
        *([f"  image: {scalar(image)}"] if image else []),
        f"  namespace: {scalar(namespace)} # must exist",
        "  # context: NAME # without it, a deploy goes to the current context of kubectl",
        "  storage: {size: 10Gi} # of the default StorageClass; for another, add storageClassName",
        "  resources:",
        "    requests: {cpu: 100m, memory: 1Gi}",
        "    limits: {memory: 1Gi}",
        "  # securityContext: none # on OpenShift; or other IDs than 999: {runAsUser: 10001}",
        "  networkPolicy:",
        "    clients: [{podSelector: {}}] # the pods of this namespace; or all",
        "",
        *([f"modules: [{', '.join(KNOWN)}] # those of the image"] if image_has_modules(image) else []),
        ABOUT_CLIENT_LIMIT,
        f"settings: {{maxmemory: 600mb, {CLIENT_LIMIT}}} # leaves room for saves below the limit",
        f"security: {{password: {{env: {VARIABLE}}}}} # or {{secret: NAME/KEY}}; never the password itself",
    ]
    if mode is Mode.CLUSTER:
        lines.append(_ABOUT_THE_BUS)
    return write_checked(directory, name, "\n".join(lines) + "\n", force=force)
