"""The use case `monitoring`: writes the dashboards, the alert rules and the targets into one directory.

Dashboards and rules are the files of `docs/`, and the same for all deployments. A list of checksums in the directory
tells our earlier files, which a run updates, from those that the user wrote or edited.
"""

from __future__ import annotations

import json
import os
import textwrap
from collections.abc import Iterator, Mapping
from hashlib import sha256
from pathlib import Path

from shardwright.app.project.files import source_directory
from shardwright.app.project.render import apply_command
from shardwright.app.prometheus.targets import exporter_of, targets
from shardwright.app.session import Session
from shardwright.errors import ApplyError, PlanError
from shardwright.spec.model import ClusterSpec
from shardwright.spec.model.sidecars import Listen
from shardwright.whole_files import PUBLIC, write_whole

CHECKSUMS = ".shardwright.sha256"
"""In the format of sha256sum."""
_PROMETHEUS_RULE = """\
# For the Prometheus Operator: the rules of alerts.yml. Apply it once, for all deployments.
# If your Prometheus has a ruleSelector, add its labels to the metadata.
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: shardwright
spec:
"""


def files_for_hosts(session: Session) -> dict[str, str]:
    """Return the texts by relative path. Raises what `targets` raises."""
    name = session.environment.spec.name
    return _shared_files() | {f"targets/{name}.json": json.dumps(targets(session), indent=2) + "\n"}


def files_for_pods() -> dict[str, str]:
    """Return the texts by relative path. Prometheus finds pods itself, so no server is asked."""
    files = _shared_files()
    groups = files["alerts.yml"][files["alerts.yml"].index("groups:") :]
    return files | {
        "pod-monitor.yaml": _prometheus_file("pod-monitor.yaml"),
        "reconciler-monitor.yaml": _prometheus_file("reconciler-monitor.yaml"),
        "prometheus-rule.yaml": _PROMETHEUS_RULE + textwrap.indent(groups, "  "),
    }


def write_monitoring(directory: Path, files: Mapping[str, str], *, force: bool) -> dict[str, str]:
    """Write the files, and return what happened to each: created, updated, unchanged or overwritten.

    Raises:
        PlanError: ``monitoring-files-edited``, unless `force`; nothing was written then.
        ApplyError: ``render-unwritable``.
    """
    try:
        checksums = _read_checksums(directory / CHECKSUMS)
        outcomes = {name: _outcome(directory / name, text, checksums.get(name)) for name, text in files.items()}
        edited = [str(directory / name) for name, outcome in outcomes.items() if outcome == "overwritten"]
        if edited and not force:
            message = f"nothing was written, because you wrote or edited {', '.join(edited)}"
            hint = "choose another directory; or, to lose your version, add --force"
            raise PlanError("monitoring-files-edited", message, hint=hint)
        for name, text in files.items():
            if outcomes[name] != "unchanged":
                (directory / name).parent.mkdir(parents=True, exist_ok=True)
                write_whole(directory / name, text, PUBLIC)
            checksums[name] = sha256(text.encode()).hexdigest()
        write_whole(
            directory / CHECKSUMS, "".join(f"{checksums[name]}  {name}\n" for name in sorted(checksums)), PUBLIC
        )
    except OSError as error:
        raise ApplyError("render-unwritable", f"{directory}: {error}", hint="choose another directory") from error
    return outcomes


def next_steps(spec: ClusterSpec, directory: Path) -> Iterator[str]:
    """Say how Prometheus and Grafana get the files."""
    if spec.kubernetes is not None:
        yield f"{apply_command(spec, directory / 'pod-monitor.yaml')} -n {spec.kubernetes.namespace}"
        yield f"{apply_command(spec, directory / 'prometheus-rule.yaml')} -n NAMESPACE_OF_PROMETHEUS"
    else:
        yield f"in prometheus.yml, add {directory / 'alerts.yml'} to rule_files"
        yield f"in prometheus.yml, add {directory / 'targets/*.json'} to the file_sd_configs of a job named redis"
        if exporter_of(spec).listen is Listen.LOOPBACK:
            yield "for a Prometheus on another host: write  exporter: {listen: host}  in cluster.yml, deploy, and repeat"
    yield f"in Grafana, import the files of {directory / 'dashboards'}"


def _shared_files() -> dict[str, str]:
    docs = source_directory() / "docs"
    dashboards = {f"dashboards/{file.name}": file.read_text("utf-8") for file in sorted(docs.glob("grafana/*.json"))}
    return dashboards | {"alerts.yml": _prometheus_file("alerts.yml")}


def _prometheus_file(name: str) -> str:
    return (source_directory() / "docs" / "prometheus" / name).read_text("utf-8")


def _read_checksums(file: Path) -> dict[str, str]:
    lines = file.read_text("utf-8", "replace").splitlines() if file.exists() else []
    return {name: checksum for checksum, _, name in (line.partition("  ") for line in lines) if name}


def _outcome(file: Path, text: str, checksum: str | None) -> str:
    if not os.path.lexists(file):
        return "created"
    found = file.read_bytes() if file.exists() else b""
    if found == text.encode():
        return "unchanged"
    is_ours = sha256(found).hexdigest() == checksum and not file.is_symlink()
    return "updated" if is_ours else "overwritten"
