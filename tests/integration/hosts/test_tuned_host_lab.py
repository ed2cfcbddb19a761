"""A host that its owner has set up: a data disk, kernel settings, and an address that a service provides."""

from __future__ import annotations

import pytest
from tests.kit.hosts.one_host import KEYS, PORTS, OneHost
from tests.kit.lab import Lab, LabHost
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.timeout(900)]

UNITS = [f"shardwright-trial@{port}.service" for port in PORTS]
ALL = " ".join(UNITS)
SET_UP = """\
set -e
echo 'net.core.somaxconn = 65535' >/etc/sysctl.d/10-network.conf
mkdir -p /disk /var/lib/shardwright
echo '/disk /var/lib/shardwright none bind,nofail,x-systemd.requires=disk.service 0 0' >>/etc/fstab
cat >/etc/systemd/system/disk.service <<EOF
[Unit]
DefaultDependencies=no
AssertPathExists=!/late
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=true
EOF
systemctl daemon-reload
systemctl start var-lib-shardwright.mount
"""


@pytest.fixture(scope="module")
def site(lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> OneHost:
    (host,) = lab.fresh(1)
    host.exec(SET_UP)
    site = OneHost(tmp_path_factory.mktemp("tuned"), host, "bundled", 'replicas: 0\nsettings: {server-cpulist: "0"}')
    assert site.does("deploy .").proved
    site.clients().mset_nonatomic(KEYS)
    return site


def states(host: LabHost, units: str = ALL) -> list[str]:
    return host.exec(f"systemctl is-active {units}", check=False).stdout.split()


def shown(host: LabHost, name: str) -> str:
    return host.exec(f"systemctl show --value -p {name} {UNITS[0]}").stdout.strip()


def test_a_server_runs_on_the_cpus_of_its_list(site: OneHost) -> None:
    assert "Cpus_allowed_list:\t0\n" in site.host.exec(f"cat /proc/{shown(site.host, 'MainPID')}/status").stdout


def test_after_a_boot_the_tuning_holds_and_servers_start_when_their_disk_comes(lab: Lab, site: OneHost) -> None:
    host, waiters = site.host, ALL.replace("@", "-mount@")
    host.exec("touch /late")
    lab.restart(host)
    assert host.exec("cat /proc/sys/net/core/somaxconn").stdout == "65535\n"
    wait_for(lambda: states(host, waiters) == ["active"] * 3, "the mount has failed")
    assert states(host) == ["inactive"] * 3

    host.exec(f"systemctl disable {UNITS[2]} && rm /late && mount /var/lib/shardwright")
    wait_for(lambda: states(host, waiters) == ["inactive"] * 3, "nothing waits any more", limit=60)
    wait_for(lambda: states(host) == ["active", "active", "inactive"], "the enabled servers run", limit=60)
    assert site.does("deploy .").proved
    assert site.clients().mget_nonatomic(list(KEYS)) == list(KEYS.values())


def test_a_host_that_forbids_user_namespaces_gets_a_unit_without_and_no_restart(site: OneHost) -> None:
    """The real limit is that of the whole machine, so the host only shows it."""
    host, pid = site.host, shown(site.host, "MainPID")
    assert shown(host, "PrivateUsers") == "yes"
    host.exec("echo 0 >/run/limit && mount --bind /run/limit /proc/sys/user/max_user_namespaces")
    assert site.does("deploy .").proved
    assert shown(host, "MainPID") == pid
    host.exec(f"systemctl restart {UNITS[0]}", timeout=120)
    own, hosts = host.exec(f"readlink /proc/{shown(host, 'MainPID')}/ns/user /proc/1/ns/user").stdout.split()
    assert own == hosts


def test_the_log_says_if_the_address_went_first_and_the_manuals_order_prevents_that(site: OneHost) -> None:
    host = site.host
    _, device, _, address, *_ = host.exec(f"ip -o -4 address show to {host.address}").stdout.split()
    unit = (
        f"[Unit]\nBefore={UNITS[0]}\n[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=true\n"
        f"ExecStop=ip address del {address} dev {device}\n"
    )
    host.exec(f"echo '{unit}' >/etc/systemd/system/tunnel.service && systemctl start tunnel")
    host.exec(f"systemctl stop {UNITS[0]} tunnel && systemctl stop {UNITS[1]}", timeout=120)

    def complains(port: int) -> bool:
        return (
            f"no longer has the address {host.address}" in host.exec(f"journalctl -t shardwright-trial-{port}").stdout
        )

    wait_for(lambda: complains(PORTS[1]), "the log says why")
    assert not complains(PORTS[0])
