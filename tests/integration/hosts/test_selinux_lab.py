"""A host whose kernel enforces Debian's SELinux policy."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest
import redis
from tests.kit.hosts.one_host import CLUSTER, KEYS, OneHost
from tests.kit.lab import Lab, LabHost
from tests.kit.lab.systems import enforcing_selinux
from tests.kit.projects.environments import CANARY, client

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.timeout(3600)]

SENTINELS = """\
mode: sentinel
sentinel: {down_after: 60}
users: {metrics: {role: exporter, password: {env: NEXT_PASSWORD}}}
haproxy: true
"""
REMOVE = "remove . --data delete_data=trial"
UNIT = "/etc/systemd/system/shardwright-trial@.service"


@pytest.fixture(scope="module")
def host(lab: Lab) -> Iterator[LabHost]:
    (made,) = lab.fresh(1)
    with enforcing_selinux(made):
        assert as_root(made, "getenforce") == "Enforcing"
        yield made
        assert as_root(made, "getenforce") == "Enforcing"


def as_root(host: LabHost, command: str) -> str:
    return host.ssh(command, user="root", timeout=600).stdout.strip()


def domains(host: LabHost) -> set[str]:
    """The domains of the servers, their guards and their sidecars. A process that is just ending has the label "-"."""
    labels = as_root(host, "ps -u shardwright -o label=").split()
    return {label.split(":")[2] for label in labels if label != "-"}


def denials(host: LabHost) -> str:
    """Those that name the domain of the distribution's server, or one of our paths."""
    return as_root(host, "grep denied /var/log/audit/audit.log | grep -e redis_t -e shardwright; true")


def wrong_labels(host: LabHost, *more: str) -> str:
    places = " ".join(("/etc/shardwright /var/lib/shardwright /etc/*.d/*shardwright* /etc/systemd/system", *more))
    return as_root(host, f"restorecon -nvR {places}")


def test_a_cluster_is_deployed_twice_upgraded_and_removed(host: LabHost, tmp_path: Path) -> None:
    site = OneHost(tmp_path, host, "redis")
    assert site.does("deploy .").proved
    site.clients().mset_nonatomic(KEYS)
    assert "redis_exec_t" in as_root(host, "ls -LZ /usr/bin/redis-server")
    assert domains(host) == {"initrc_t"}
    assert site.does("deploy .").changed_nothing
    assert denials(host) == ""

    as_root(host, f"chcon -t user_home_t {UNIT}")
    drift = site.types("drift . --hosts")
    assert (drift.code, "user_home_t" in drift.out) == (1, True), drift

    site.wants("bundled")
    assert site.does("deploy . --data allow=switches-to-valkey,restarts-without-replica").proved
    assert (site.engines(), site.clients().mget_nonatomic([*KEYS])) == ({"valkey"}, [*KEYS.values()])
    assert (domains(host), wrong_labels(host, "/opt/shardwright")) == ({"initrc_t"}, "")
    site.does(REMOVE)
    assert site.leftovers() == []


def test_ansible_deploys_sentinels_and_proxies_to_other_paths(host: LabHost, tmp_path: Path) -> None:
    site = OneHost(tmp_path, host, "redis", SENTINELS + "paths: {prefix: /srv/shardwright}")
    assert (played := site.play(timeout=1800)).code == 0, played
    assert (domains(host), wrong_labels(host, "/srv/shardwright")) == ({"initrc_t"}, "")
    assert redis.Redis(host.address, 16379, password=CANARY, socket_timeout=60).set("key", "value")
    assert client(host.address, 26379).sentinel_masters()
    assert denials(host) == ""
    assert (played := site.play(timeout=1800)).changed_nothing, played
    site.does(REMOVE)
    assert site.leftovers() == []


def test_a_denied_start_is_quoted(host: LabHost, tmp_path: Path) -> None:
    """An administrator confines the servers to the domain of the distribution's own server."""
    drop_in = "/run/systemd/system/shardwright-trial@.service.d"
    confine = "[Service]\\nExecStart=\\nExecStart=/usr/bin/redis-server /etc/shardwright/trial/%%i.conf\\n"
    as_root(host, f"mkdir {drop_in} && printf '{confine}' >{drop_in}/own.conf")
    site = OneHost(tmp_path, host, "redis", CLUSTER)
    failed = site.types("deploy .")
    as_root(host, f"rm -r {drop_in}")
    assert (failed.code, "[start-failed]" in failed.err) == (5, True), failed
    assert "SELinux logged: avc: denied {" in failed.err, failed
    assert "scontext=system_u:system_r:redis_t" in failed.err, failed
    site.does(REMOVE)
