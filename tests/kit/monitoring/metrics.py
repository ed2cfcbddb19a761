"""Reads the page of a Prometheus exporter."""

from __future__ import annotations

import re
import urllib.request
from pathlib import Path

from tests.kit.projects.environments import ROOT

EXPORTER = Path("/usr/bin/prometheus-redis-exporter")
AFTER_EVENTS = {"redis_errors_total", "redis_latency_spike_duration_seconds", "redis_latency_spike_last"}
OF_NEWER_EXPORTERS = {"redis_max_clients", "redis_evicted_clients_total", "redis_mem_cluster_links_bytes"}


def scrape(port: int, address: str = "127.0.0.1") -> dict[str, float]:
    """The samples of an exporter: ``redis_up`` or ``redis_db_keys{db="db0"}`` to value."""
    with urllib.request.urlopen(f"http://{address}:{port}/metrics", timeout=10) as page:
        lines = page.read().decode().splitlines()
    samples = (re.fullmatch(r"([a-z_]+(?:\{.*\})?) (\S+)", line) for line in lines if line.startswith("redis_"))
    return {found[1]: float(found[2]) for found in samples if found}


def alert_metrics() -> set[str]:
    """The metrics of exporters that the alert rules use, without those that a page may lack."""
    names = {*re.findall(r"\bredis_\w+\b(?!=)", (ROOT / "docs/prometheus/alerts.yml").read_text("utf-8"))}
    return names - AFTER_EVENTS - OF_NEWER_EXPORTERS


def labels(page: dict[str, float], name: str) -> dict[str, str]:
    """The labels of the only sample with this name."""
    (sample,) = (key for key in page if key.startswith(f"{name}{{"))
    return dict(re.findall(r'(\w+)="([^"]*)"', sample))
