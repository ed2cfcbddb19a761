"""The roles `storage`, `host` and `cluster` edit a cluster on three hosts. The tests build on one another."""

from __future__ import annotations

import json

import pytest
from tests.kit.hosts.down_host import KEYS, OLD, RETIRED, ThreeHosts
from tests.kit.lab import Lab
from tests.kit.projects.ansible_runs import AnsibleResult
from tests.kit.projects.environments import NEXT

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.timeout(1500)]

DATA = "/var/lib/shardwright"
SETTINGS = "min-replicas-to-write: 1"
"""With it, a restart needs a consent."""
RESTARTING = f"{SETTINGS}, tcp-backlog: 300"


def mounts(size: str, *targets: str) -> str:
    usual = {"source": "tmpfs", "fstype": "tmpfs", "options": [f"size={size}", "mode=0755"]}
    return f"\nmounts: {json.dumps([{'target': target, **usual} for target in targets])}"


@pytest.fixture(scope="module")
def site(lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> ThreeHosts:
    site = ThreeHosts(tmp_path_factory.mktemp("parts"), lab, "cluster")
    site.write(site.spec(OLD + mounts("300m", DATA), SETTINGS))
    site.deploy_with_keys()
    return site


def play(site: ThreeHosts, **consents_by_role: list[str]) -> AnsibleResult:
    tasks = [
        {"include_role": {"name": f"shardwright.deploy.{role}"}, "vars": {"shardwright_allow": consents}}
        for role, consents in consents_by_role.items()
    ]
    (site.directory / "parts.yml").write_text(json.dumps([{"hosts": "all", "gather_facts": False, "tasks": tasks}]))
    return site.play(playbook="parts.yml", timeout=900)


def on_each(site: ThreeHosts, command: str) -> list[str]:
    return [host.exec(command, check=False).stdout.strip() for host in site.hosts]


def sizes_at_boot(site: ThreeHosts) -> set[str]:
    return set(on_each(site, f"grep ' {DATA} ' /etc/fstab | grep -o '[0-9][0-9]*m'"))


def test_a_refused_edit_changes_only_a_mount_that_no_server_uses(site: ThreeHosts) -> None:
    checksums = "sha256sum /etc/shardwright/trial/????.conf"
    before = on_each(site, checksums)
    site.write(site.spec(RETIRED + mounts("400m", DATA, "/srv/new"), RESTARTING))
    refused = play(site, storage=[], host=[], cluster=[])
    assert refused.code == 2, refused
    assert "pauses-writes" in refused.out, refused
    assert on_each(site, checksums) == before
    assert set(site.ask("PING", password=NEXT)) == {None}
    assert sizes_at_boot(site) == {"300m"}
    assert set(on_each(site, "findmnt -no FSTYPE /srv/new")) == {"tmpfs"}


def test_the_role_cluster_makes_all_changes_if_it_alone_has_the_consent(site: ThreeHosts) -> None:
    done = play(site, storage=[], host=[], cluster=["pauses-writes"])
    assert done.proved, done
    site.password = NEXT
    assert {value for _, value in site.ask("CONFIG", "GET", "tcp-backlog")} == {"300"}
    assert set(on_each(site, "cat /etc/shardwright/trial/????.conf | grep -cx 'tcp-backlog 300'")) == {"2"}
    assert sizes_at_boot(site) == {"400m"}
    assert site.key_count() == KEYS


def test_the_role_storage_alone_changes_a_mount_of_an_allowed_edit(site: ThreeHosts) -> None:
    site.write(site.spec(RETIRED + mounts("500m", DATA), RESTARTING))
    done = play(site, storage=[])
    assert sizes_at_boot(site) == {"500m"}, done


def test_the_role_host_changes_the_mount_if_it_has_the_consent(site: ThreeHosts) -> None:
    site.write(site.spec(RETIRED + mounts("600m", DATA), SETTINGS))
    done = play(site, storage=[], host=["pauses-writes"])
    assert "the mounts of deployed servers are not changed" in done.err, done
    assert sizes_at_boot(site) == {"600m"}, done
