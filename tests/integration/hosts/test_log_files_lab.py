"""`logfile` and syslog under systemd, on a host with Debian's package, its own sysctl values and a busy apt."""

from __future__ import annotations

import json

import pytest
from tests.kit.hosts.one_host import OneHost
from tests.kit.lab import Lab
from tests.kit.projects.environments import client
from tests.kit.projects.local_cluster import read_until
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.timeout(900)]

SPEC = """\
name: trial
mode: standalone
engine: redis
ssh: {{user: deploy, key: {host.ssh_key}, known_hosts: {host.known_hosts}}}
hosts: [{{name: h1, address: {host.address}}}]
security: {{password: {{env: SHARDWRIGHT_PASSWORD}}}}
persistence: {{aof: false, save: [3600 1]}}
settings: {{{settings}}}
"""
UNIT, CONSENT = "shardwright-trial@6379", "restarts-without-replica"
DEPLOY = f"deploy . --data allow={CONSENT}"
USERS_FILE = "/etc/sysctl.d/30-postgresql.conf"


@pytest.fixture(scope="module")
def site(lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> OneHost:
    (host,) = lab.fresh(1)
    host.exec(f"echo vm.overcommit_memory=2 >{USERS_FILE} && sysctl -p {USERS_FILE}")
    host.exec("echo vm.overcommit_memory=1 >/etc/sysctl.d/60-shardwright-trial.conf")  # as 0.5.0 has left it
    return OneHost(tmp_path_factory.mktemp("logs"), host, "redis")


def wants(site: OneHost, settings: str) -> None:
    site.write(SPEC.format(host=site.host, settings=settings))


def logs_a_save(site: OneHost, log: str) -> bool:
    client(site.host.address, 6379).save()
    return "DB saved on disk" in site.host.exec(f"tail -n 1 {log}").stdout


def test_a_deploy_says_who_holds_the_lock_of_dpkg(lab: Lab, site: OneHost) -> None:
    wants(site, "")
    holder = lab.faults.hold_apt_lock(site.host)
    deploy = site.start()
    read_until(deploy, f"held by process {holder}")
    lab.faults.release_apt_lock(site.host)
    output = "".join(filter(None, deploy.communicate(timeout=600)))
    assert deploy.returncode == 0, output
    assert f"{USERS_FILE} sets vm.overcommit_memory to 2" in " ".join(output.split())
    client(site.host.address, 6379).set("key", "value")


@pytest.mark.parametrize(
    "log",
    ["/var/log/redis/redis-server.log", "/var/log/redis/cache.log", "/var/log/cache.log", "/run/new/deep/cache.log"],
)
def test_a_running_server_moves_to_a_file_that_is_rotated(site: OneHost, log: str) -> None:
    wants(site, f"logfile: {log}, syslog-enabled: yes, syslog-ident: my-cache")
    site.does(DEPLOY)
    assert logs_a_save(site, log)
    site.host.exec("logrotate -f /etc/logrotate.conf")
    assert "Ready to accept" in site.host.exec(f"cat {log}.1").stdout
    assert logs_a_save(site, log)
    assert site.host.exec("stat -c '%U:%G %a' /var/log/redis").stdout == "redis:adm 2750\n"
    site.does("drift .")


def test_logs_has_each_line_once(site: OneHost) -> None:
    assert "Ready to accept" in site.host.exec("journalctl -t my-cache").stdout
    lines = site.does("logs .").out
    assert lines.count("Ready to accept") == 2, "the first start in the journal, and the last in its file"
    assert lines.rindex("systemd: Stopped") < lines.rindex("Ready to accept")


def test_after_a_reboot_the_directory_is_back_and_the_users_sysctl_holds(lab: Lab, site: OneHost) -> None:
    lab.restart(site.host)
    wait_for(lambda: site.host.exec(f"systemctl is-active {UNIT}", check=False).stdout == "active\n", limit=120)
    assert logs_a_save(site, "/run/new/deep/cache.log")
    assert site.host.exec("cat /proc/sys/vm/overcommit_memory").stdout.strip() == "2"


def test_ansible_names_another_file_and_an_error_quotes_it(site: OneHost) -> None:
    wants(site, "logfile: '/var/log/cache/{port}.log'")
    play = site.play("-e", f"shardwright_allow={CONSENT}")
    assert play.code == 0, play
    assert logs_a_save(site, "/var/log/cache/6379.log")

    snapshot = "/var/lib/shardwright/trial/6379/dump.rdb"
    site.host.exec(f"systemctl stop {UNIT} && cp {snapshot} /good && (head -c -8 /good; printf mismatch) >{snapshot}")
    failure = site.types("deploy .")
    site.host.exec(f"systemctl stop {UNIT} && cp /good {snapshot}")
    assert "Wrong RDB checksum" in failure.out + failure.err, failure
    site.does("deploy .")


def test_without_the_setting_only_the_logs_stay(site: OneHost) -> None:
    wants(site, "")
    site.does(DEPLOY)
    server = client(site.host.address, 6379)
    assert server.config_get("logfile", "syslog-enabled") == {"logfile": "", "syslog-enabled": "no"}
    assert server.get("key") == "value"
    assert [path for path in site.leftovers() if "logrotate" in path or "paths" in path] == []
    assert "Ready to accept" in site.host.exec("cat /var/log/cache/6379.log").stdout


class TestRotationByTheService:
    """The timer starts logrotate in a sandbox, which a call from a shell lacks."""

    @pytest.fixture(scope="class")
    def site(self, lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> OneHost:
        (host,) = lab.fresh(1)
        drop_ins = "/etc/systemd/system/logrotate.service.d"
        forced = "[Service]\nExecStart=\nExecStart=/usr/sbin/logrotate -f /etc/logrotate.conf\n"
        host.exec(f"mkdir {drop_ins} && cat >{drop_ins}/forced.conf && systemctl daemon-reload", stdin=forced)
        return OneHost(tmp_path_factory.mktemp("rotation"), host, "redis")

    def rotates(self, site: OneHost, log: str) -> bool:
        assert logs_a_save(site, log)
        site.host.exec("systemctl reset-failed; systemctl start logrotate", check=False)
        return site.host.exec(f"grep -q 'DB saved' {log}.1", check=False).returncode == 0

    def warnings(self, site: OneHost) -> list[str]:
        findings = json.loads(site.does("verify . --json").out)["findings"]
        return [finding["message"] for finding in findings if finding["code"] == "log-not-rotated"]

    @pytest.mark.parametrize("log", ["/usr/local/var/log/cache.log", "/var/tmp/cache/cache.log"])
    def test_a_log_out_of_its_reach_gets_a_warning_whose_command_helps(self, site: OneHost, log: str) -> None:
        wants(site, f"logfile: {log}")
        deploy = site.does(DEPLOY)
        assert not self.rotates(site, log)
        assert "[log-not-rotated]" in deploy.out + deploy.err
        (warning,) = self.warnings(site)
        site.host.exec(warning.partition("there:  ")[2])
        assert self.rotates(site, log)
        assert self.warnings(site) == []

    def test_a_group_with_a_blank_in_its_name(self, site: OneHost) -> None:
        log = "/var/log/shared/cache.log"
        site.host.exec("echo 'domain users:x:5513:' >>/etc/group && install -d -g 5513 -m 2775 /var/log/shared")
        wants(site, f"logfile: {log}")
        site.does(DEPLOY)
        assert self.rotates(site, log)
        assert logs_a_save(site, log)
        assert site.host.exec(f"stat -c %G {log}").stdout == "domain users\n"
