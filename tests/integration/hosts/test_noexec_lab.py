"""A host that is hardened with `noexec` mounts."""

from __future__ import annotations

import re
from pathlib import Path

import pytest
from tests.kit.hosts.one_host import CLUSTER, OneHost
from tests.kit.lab import Lab

pytestmark = [pytest.mark.lab, pytest.mark.timeout(900)]

HARDEN = """\
for place in /opt /srv /tmp /var/tmp /var/lib /run /dev/shm; do
    mountpoint -q $place || mount --bind $place $place
    mount -o remount,bind,noexec $place || exit
done
"""


@pytest.mark.long
def test_only_the_prefix_must_allow_programs(lab: Lab, tmp_path: Path) -> None:
    (host,) = lab.fresh(1)
    host.exec(HARDEN)
    site = OneHost(tmp_path, host, "bundled")

    refused = site.types("deploy .")
    assert refused.code == 4, refused
    assert "paths.prefix (/opt/shardwright) can't run: /opt is mounted noexec" in refused.err
    assert (site.leftovers(), host.exec("id shardwright", check=False).returncode) == ([], 1)

    site.wants("bundled", CLUSTER + "paths: {prefix: /usr/local/shardwright}")
    assert site.does("deploy .").proved


@pytest.mark.long
def test_ansible_and_the_plan_refuse_a_link_into_such_a_mount(lab: Lab, tmp_path: Path) -> None:
    (host,) = lab.fresh(1)
    host.exec("mount -t tmpfs -o noexec tmpfs /srv && ln -s /srv /programs")
    site = OneHost(tmp_path, host, "bundled", CLUSTER + "paths: {prefix: /programs/cache}")

    played, planned = site.play(), site.types("plan .")
    assert (played.code, "/srv is mounted noexec" in played.out) == (2, True), played
    assert planned.code == 4, planned
    assert site.leftovers() == []

    host.exec(re.findall(r"mount -o \S+ [/\w]+", planned.err)[0])
    assert site.does("deploy .").proved
