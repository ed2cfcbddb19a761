"""`shardwright render`: shows the files that a deploy would write to a host, or writes manifests for `kubectl apply`.

Secrets are masked in the files of hosts. The manifests have none: `shardwright deploy` makes the Secret.
"""

from __future__ import annotations

import re
from dataclasses import replace
from pathlib import Path

from shardwright.app.environment import Environment
from shardwright.app.kubernetes.nodes import with_engine_image
from shardwright.errors import ApplyError, PlanError
from shardwright.platforms.hosts.blueprint.model import File
from shardwright.platforms.kubernetes.manifests import manifests, wanted_members
from shardwright.server.logins import masked
from shardwright.spec.model import ClusterSpec, Security, ServiceManager

_KEY = re.compile(r"-----BEGIN [A-Z ]*PRIVATE KEY-----.*?-----END [A-Z ]*PRIVATE KEY-----", re.DOTALL)
_MARK = "app.kubernetes.io/managed-by: shardwright"


def manifest_files(environment: Environment) -> dict[str, str]:
    """Return the manifests of an environment on Kubernetes, by file name.

    The names begin with numbers, because `kubectl apply -f DIR` applies files in the order of their names.
    """
    environment = with_engine_image(environment)[0]
    spec = environment.spec
    made = manifests(spec, next(iter(environment.mode.processes.values())), wanted_members(spec))
    kinds = [*dict.fromkeys(manifest.kind for manifest in made)]
    return {f"{kinds.index(m.kind) + 1}-{m.kind.lower()}-{m.name}.yaml": m.text for m in made if not m.secret}


def write_manifests(environment: Environment, directory: Path) -> tuple[str, ...]:
    """Write the manifests, and remove those of objects that `cluster.yml` no longer needs. Return the files' names.

    Raises:
        ApplyError: ``render-unwritable``.
    """
    files, instance = manifest_files(environment), f"app.kubernetes.io/instance: {environment.spec.name}\n"
    try:
        directory.mkdir(parents=True, exist_ok=True)
        for old in directory.glob("[1-9]-*.yaml"):
            text = old.read_text("utf-8") if old.name not in files else ""
            if _MARK in text and instance in text:
                old.unlink()
        for name, text in files.items():
            (directory / name).write_text(text, "utf-8")
    except (OSError, UnicodeDecodeError) as error:
        raise ApplyError(
            "render-unwritable", f"{directory}: {error}", hint="give another directory with --out"
        ) from error
    return tuple(files)


def _shown(file: File, security: Security) -> str:
    """Return the file's text without secrets."""
    return _KEY.sub("***", masked(file.content, security))


def rendered(spec: ClusterSpec, name: str | None = None) -> str:
    """Return the files of a host as text, each after a line with its path, owner, group and mode.

    Args:
        spec: the service manager `auto` is shown as systemd.
        name: name of the host; None: the first host.

    Raises:
        PlanError: ``host-unknown``.
    """
    if spec.service_manager is ServiceManager.AUTO:
        spec = replace(spec, service_manager=ServiceManager.SYSTEMD)
    host = next((h for h in spec.hosts if name in (None, h.name)), None)
    if host is None:
        known = ", ".join(h.name for h in spec.hosts)
        raise PlanError("host-unknown", f"cluster.yml names no host {name!r}; it has {known}", hint="name one of these")
    made = Environment(Path(), spec, makes_ca=False).blueprints.of(host)[spec.service_manager]
    return "".join(
        f"# {f.path} {f.owner}:{f.group} {f.mode}{' (secret)' if f.secret else ''}\n{_shown(f, spec.security)}\n"
        for f in made.files
    )
