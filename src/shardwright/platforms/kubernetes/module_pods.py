"""How pods get their modules. Pure.

The lines that load modules are in the template of the pods, not in the ConfigMap. So they change together with the
image, and a container that restarts in an old pod does not look for files that only the new image has.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from shardwright.engines.known_modules import IN_IMAGES, KNOWN, image_has_modules, unloaded_text
from shardwright.model.report import Finding, Severity
from shardwright.server.modules import module_lines
from shardwright.spec.model import ClusterSpec


def variable_of(spec: ClusterSpec) -> str:
    """The value of the variable from which a pod takes these lines. Kubernetes reads ``$$`` as ``$``."""
    return "\n".join(module_lines(spec.modules)).replace("$", "$$")


def without_modules(spec: ClusterSpec, lines: Sequence[str]) -> list[str]:
    """The lines of a configuration that belong into the ConfigMap."""
    left_out = {"# Modules", *module_lines(spec.modules)}
    return [line for line in lines if line not in left_out]


def unloaded_findings(spec: ClusterSpec, image: str) -> Iterator[Finding]:
    """Tell which modules of an official image stay unloaded. Its own entry point would load all of them."""
    present = [f"{IN_IMAGES}/{known.file}" for known in KNOWN.values()] if image_has_modules(image) else []
    if text := unloaded_text(image, present, [module.path for module in spec.modules]):
        yield Finding("modules-unloaded", Severity.INFO, spec.name, text)
