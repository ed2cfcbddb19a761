"""Warns if the certificate of pods is made for another DNS domain than that of their Kubernetes.

The domain is not simply taken from here: a deploy from outside must derive the same certificate.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path

from shardwright.model.report import Finding, Severity
from shardwright.platforms.kubernetes.pod_names import pods_of
from shardwright.spec.model import ClusterSpec


def domain_findings(spec: ClusterSpec) -> Iterator[Finding]:
    """Compare the spec with the search path that the kubelet gives to pods. Elsewhere, nothing is known."""
    if spec.tls is None or spec.tls.secret:
        return
    try:
        lines = Path("/etc/resolv.conf").read_text("utf-8", "replace")
    except OSError:
        return
    pods = pods_of(spec)
    found = re.search(rf"^search {re.escape(pods.namespace)}\.svc\.(\S*[^\s.])", lines, re.MULTILINE)
    if found and found[1] != pods.cluster_domain:
        text = f"the full names in the certificate end in {pods.cluster_domain}, but this Kubernetes has {found[1]}"
        hint = f"set kubernetes.clusterDomain: {found[1]}"
        yield Finding("tls-name-mismatch", Severity.WARNING, spec.name, f"{text}: {hint}", hint)
