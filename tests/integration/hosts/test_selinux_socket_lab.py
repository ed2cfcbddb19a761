"""A confined web application on the Unix socket of Debian's server, under a kernel that enforces SELinux.

Debian's policy admits no web server to that socket. A module stands in for the rules with which Red Hat's does.
Debian's unit does not start under that policy, so a plain one replaces it.
"""

from __future__ import annotations

import json
from pathlib import Path

import pytest
from tests.kit.lab import Lab
from tests.kit.lab.systems import enforcing_selinux
from tests.kit.projects.environments import Environment
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.timeout(3600)]

SOCKET, CONSENTS = "/run/redis/redis-server.sock", "take-over,restarts-without-replica"
SPEC = """\
name: web
mode: standalone
engine: redis
user: redis
transport: ssh
ssh: {{user: deploy, key: {host.ssh_key}, known_hosts: {host.known_hosts}}}
hosts: [{{name: h1, address: 127.0.0.1, connect: {host.address}}}]
security: {{open: true}}
settings: {{unixsocket: {socket}, unixsocketperm: "777", logfile: /srv/cache/server.log}}
"""
PREPARE = f"""\
set -e
apt-get update -q && apt-get install -qy --no-install-recommends redis-server logrotate nginx-light \\
    selinux-policy-default policycoreutils
cat >/red_hat.cil <<END
(allow httpd_t redis_runtime_t (dir (getattr search open)))
(allow httpd_t redis_runtime_t (sock_file (getattr write open append)))
(allow httpd_t redis_t (unix_stream_socket (connectto)))
(typepermissive redis_t)
END
semodule -n -i /red_hat.cil
cat >/etc/systemd/system/redis-server.service <<END
[Service]
ExecStart=/usr/bin/redis-server /etc/redis/redis.conf --daemonize no
User=redis
RuntimeDirectory=redis
[Install]
WantedBy=multi-user.target
END
systemctl reenable redis-server
printf 'unixsocket {SOCKET}\\nunixsocketperm 777\\n' >>/etc/redis/redis.conf
systemctl disable nginx
mkdir -p /srv/cache
cp /usr/bin/redis-cli /usr/sbin/application
"""
APPLICATION = f"systemd-run --quiet --wait --collect /usr/sbin/application -e -s {SOCKET} INCR visits"


def test_a_takeover_says_that_it_locks_the_application_out_and_how_to_admit_it(lab: Lab, tmp_path: Path) -> None:
    (host,) = lab.fresh(1)
    host.exec(PREPARE, timeout=600)
    project = Environment(tmp_path, SPEC.format(host=host, socket=SOCKET))

    def as_root(command: str) -> str:
        return host.ssh(command, user="root", timeout=900).stdout.strip()

    def connects() -> bool:
        return host.ssh(APPLICATION, user="root", timeout=300, check=False).returncode == 0

    def warnings() -> dict[str, str]:
        findings = json.loads(project.shardwright("verify", ".", "--json", timeout=1200).out)["findings"]
        return {finding["code"]: finding["message"] for finding in findings}

    with enforcing_selinux(host):
        as_root("systemctl start redis-server && chcon -t httpd_exec_t /usr/sbin/application")
        wait_for(lambda: as_root(f"ls {SOCKET}; true"), "the old server has its socket", 300)
        assert "redis_t" in as_root("ps -u redis -o label=")
        assert connects(), as_root("tail -n 30 /var/log/audit/audit.log")
        refused = project.shardwright("deploy", ".", "--allow", CONSENTS, timeout=1200)
        assert (refused.code, "locks-out-clients" in refused.err, "semodule -i" in refused.err) == (4, True, True), (
            refused
        )
        assert connects()

        done = project.shardwright("deploy", ".", "--allow", f"{CONSENTS},locks-out-clients", timeout=1200)
        assert done.code == 0, done
        assert not connects()
        found = warnings()
        as_root(found["selinux-socket"].partition("there:  ")[2])
        assert connects(), as_root("tail -n 30 /var/log/audit/audit.log")
        assert "selinux-socket" not in warnings()

        as_root("truncate -s 101M /srv/cache/server.log; systemctl start logrotate; true")
        assert as_root("ls /srv/cache") == "server.log"
        assert "SELinux keeps logrotate from var_t" in found["log-not-rotated"]
