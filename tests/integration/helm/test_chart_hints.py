"""What real Helm says about values at the wrong level, and about those of other charts."""

import re

import pytest
from tests.kit.pods.helm import CHART, needs_helm, template
from tests.kit.projects.environments import ROOT
from tests.released.project import helm_values

pytestmark = needs_helm
MANUAL = (ROOT / "docs/migrate/helm-migration.md").read_text()


def test_each_misplaced_value_is_told_its_place_at_once():
    result = template(
        "{shards: 4, storage: {size: 1Gi}, auth: {password: can4ry}, pdb: {}, serviceAccount: {}, image: {tag: '8'}}",
        "cluster: {resources: {}, clusterRole: true, nodes: 6, kubernetes: {replicas: 2}}",
        "{backups: {schedule: daily}, networkPolicy: {clients: all}}",
    )
    assert dict(re.findall(r"(?m)^- (\S+) .* [Uu]se ([\w.]*\w)", result.stderr)) == {
        "shards": "cluster.shards",
        "storage": "cluster.kubernetes.storage",
        "auth": "cluster.security.password",
        "pdb": "cluster.kubernetes.podDisruptionBudget",
        "serviceAccount": "backups.serviceAccount",
        "image": "cluster.kubernetes.image",
        "cluster.resources": "cluster.kubernetes.resources",
        "cluster.clusterRole": "clusterRole",
        "cluster.nodes": "cluster.shards",
        "cluster.kubernetes.replicas": "cluster.replicas",
        "backups.schedule": "cluster.backup.schedule",
        "networkPolicy.clients": "cluster.kubernetes.networkPolicy.clients",
    }, result.stderr
    assert (result.returncode, "can4ry" in result.stderr) == (1, False)


def test_a_whole_spec_at_the_top_level_gets_hints():
    result = template("{cluster: null, engine: valkey, kubernetes: {image: valkey}}")
    assert ("Use cluster.engine" in result.stderr, "cluster.kubernetes is missing" in result.stderr) == (True, True)


def test_the_table_for_other_charts_names_our_values():
    cells = [line.split("|")[4] for line in MANUAL.splitlines() if line.count("|") == 5][2:]
    names = {f".cluster.{name}" for name in re.findall("`(.+?)`", "".join(cells))}
    assert (len(names) > 20, names - {*helm_values(CHART)}) == (True, set())


@pytest.mark.parametrize("page", ["kubernetes/helm.md", "migrate/helm-migration.md"])
def test_the_first_example_gives_the_servers_requests(page):
    result = template((ROOT / "docs" / page).read_text().split("```")[1].removeprefix("yaml"))
    assert '"cpu": "500m"' in result.stdout, result.stderr
