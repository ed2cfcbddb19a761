"""`reboot` on real hosts: each front end, Sentinels, one server, and runs that stop. A cluster is in test_drill_lab.py."""

from __future__ import annotations

from pathlib import Path

import pytest
from tests.kit.hosts.lab_sentinels import SERVER, Deployment, is_proved, row, through_haproxy
from tests.kit.hosts.reboots import COUNT, boot_ids, patches, rebooted
from tests.kit.lab import Lab, LabHost
from tests.kit.projects.environments import CANARY, ROOT, Environment, Result, client
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.timeout(900)]

PROGRAM = "/usr/bin/redis-check-rdb"
"""Debian's redis-server is a link to it."""
OPERATIONS = """\
from io import StringIO

from pyinfra import host
from pyinfra.operations import files, server
from shardwright.deploys import reboot


def patch():
    files.put(src=StringIO(host.name), dest="/root/before", _sudo=True)
    server.shell(commands=["echo ran >>/root/patched", "test ! -e /root/broken"], _sudo=True)
    if host.name == "h2":
        files.file(path="/run/reboot-required", _sudo=True)


reboot(operations=patch, if_needed=True)
files.put(src=StringIO(host.name), dest="/root/after", _sudo=True)
"""


@pytest.fixture(scope="module")
def deployed(lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> Deployment:
    made = Deployment(tmp_path_factory.mktemp("reboots"), lab.fresh(3), "redis")
    assert is_proved(done := made.run(timeout=600)), done
    return made


@pytest.fixture
def hosts(deployed: Deployment) -> list[LabHost]:
    """The hosts in the order of their turns."""
    for host in deployed.hosts.values():
        host.exec("rm -f /root/patched")
    return sorted(deployed.hosts.values(), key=lambda host: host == deployed.primary())


def test_the_role_reboots_hosts_with_sentinels(deployed: Deployment, hosts: list[LabHost]) -> None:
    booted = boot_ids(hosts)
    deployed.write_everywhere("before")
    with client(hosts[2].address, 6379) as primary:
        primary.evalsha(primary.script_load("return 1"), 0)
    words = ("-e", f'{{"shardwright_run": "{COUNT}"}}')
    playbook = ROOT / "ansible_collections/shardwright/deploy/playbooks/reboot.yml"
    checked = deployed.play(*words, "--check", playbook=playbook)
    assert f"{hosts[2].name}: would fail over from {hosts[2].name}:6379" in checked.out, checked
    assert checked.out.count("1 call of EVALSHA") == 1
    assert (rebooted(hosts, booted), sum(patches(hosts).values())) == (set(), 0)
    done = deployed.play(*words, playbook=playbook)
    assert is_proved(done), done
    assert (done.out + done.err).count("1 call of EVALSHA") == 1
    assert "unknown libraries" not in done.out + done.err
    assert (rebooted(hosts, booted), patches(hosts)) == (booted.keys(), dict.fromkeys(booted, 1))
    assert deployed.primary() in hosts[:2]
    assert [through_haproxy(host) for host in hosts] == ["before"] * 3


def test_operations_run_on_one_host_at_a_time(deployed: Deployment, hosts: list[LabHost]) -> None:
    booted, script = boot_ids(hosts), deployed.directory / "deploy" / "reboot.py"
    script.parent.mkdir(exist_ok=True)
    script.write_text(OPERATIONS)
    try:
        hosts[1].exec("touch /root/broken")
        stopped = deployed.shardwright("reboot", ".")
        assert (stopped.code, "[reboot-command-failed]" in stopped.err) == (5, True), stopped
        assert [*patches(hosts).values()] == [1, 1, 0]
        hosts[1].exec("rm /root/broken")
        assert is_proved(done := deployed.shardwright("reboot", ".")), done
    finally:
        script.unlink()
    assert ([*patches(hosts).values()], rebooted(hosts, booted)) == ([1, 2, 1], {"h2"})
    assert [host.exec("cat /root/before /root/after").stdout for host in hosts] == [host.name * 2 for host in hosts]


def test_a_killed_run_leaves_the_command_running_and_is_resumed(deployed: Deployment, hosts: list[LabHost]) -> None:
    first, second, _ = hosts
    words = ("reboot", ".", "--run", f"{COUNT}; while [ -e /root/slow ]; do sleep 0.2; done")
    second.exec("touch /root/slow")
    booted, killed = boot_ids(hosts), deployed.start_shardwright(*words)
    try:
        wait_for(lambda: patches([second])[second.name], "the second host runs the command", 300)
        assert first.exec("flock -n /run/shardwright-deploy-trial.lock true", check=False).returncode == 1
    finally:
        killed.kill()
        killed.communicate()
    assert rebooted(hosts, booted) == {first.name}
    halfway = boot_ids(hosts)
    late = deployed.shardwright(*words, "--run-wait", "1")
    assert (late.code, "the command is running" in late.err) == (5, True), late
    second.exec("rm /root/slow")
    assert is_proved(done := deployed.shardwright(*words)), done
    assert (patches(hosts), rebooted(hosts, halfway)) == (dict.fromkeys(booted, 1), booted.keys() - {first.name})


def test_the_run_stops_at_a_host_that_does_not_come_back(deployed: Deployment, hosts: list[LabHost]) -> None:
    first, booted = hosts[0], boot_ids(hosts)
    words = ("reboot", ".", "--limit", first.name, "--limit", hosts[1].name)
    first.exec("touch /etc/ssh/sshd_not_to_be_run")
    stopped = deployed.shardwright(*words, "--boot-wait", "10")
    assert (stopped.code, "[host-not-back]" in stopped.err) == (5, True), stopped
    wait_for(lambda: rebooted(hosts, booted) == {first.name}, "only the first host has booted")
    halfway = boot_ids(hosts)
    first.exec("rm /etc/ssh/sshd_not_to_be_run; systemctl start ssh")
    assert is_proved(done := deployed.shardwright(*words)), done
    assert rebooted(hosts, halfway) == {hosts[1].name}


def test_a_replaced_engine_restarts_without_a_reboot(deployed: Deployment, hosts: list[LabHost]) -> None:
    def processes() -> set[str]:
        return {client(host.address, port).info("server")["run_id"] for host in hosts for port in (6379, 26379)}

    booted, before = boot_ids(hosts), processes()
    idle = deployed.shardwright("reboot", ".", "--if-needed")
    assert (is_proved(idle), idle.changed_nothing) == (True, True), idle
    command = "apt-get -q -y install --reinstall redis-tools redis-server"
    assert is_proved(done := deployed.shardwright("reboot", ".", "--if-needed", "--run", command, timeout=800)), done
    assert (rebooted(hosts, booted), processes() & before) == (set(), set())


def test_a_new_engine_is_judged_before_the_reboot(deployed: Deployment, hosts: list[LabHost]) -> None:
    """The other engines are Debian's program with another version in it."""

    def upgrade(version: str) -> Result:
        command = f"sed -i 's/7[.]0[.]15/{version}/g' {PROGRAM}"
        return deployed.shardwright("reboot", ".", "--run", command)

    booted, spec = boot_ids(hosts), (deployed.directory / "cluster.yml").read_text()
    hosts[0].exec(f"cp -a {PROGRAM} /root/program")
    deployed.write(spec.replace("engine: redis", 'engine: {product: redis, version: "7.0"}'))
    stopped = upgrade("7.2.15")
    assert (stopped.code, "[reboot-other-engine]" in stopped.err) == (4, True), stopped
    assert not rebooted(hosts, booted)
    deployed.write(spec.replace("engine: redis", 'engine: {product: redis, version: ">=7.0,<7.3"}'))
    assert is_proved(done := upgrade("7.2.15")), done
    assert {client(host.address, 6379).info("server")["redis_version"] for host in hosts} == {"7.2.15"}
    booted = boot_ids(hosts)
    words = ("--limit", hosts[0].name, "--run", f"cp -a {PROGRAM} /root/newer; mv /root/program {PROGRAM}")
    stopped = deployed.shardwright("reboot", ".", *words)
    hosts[0].exec(f"mv /root/newer {PROGRAM}")
    assert (stopped.code, "[downgrades]" in stopped.err) == (4, True), stopped
    assert "install the running version" in stopped.err
    assert not rebooted(hosts, booted)


def test_refusals_come_before_any_command(deployed: Deployment, hosts: list[LabHost]) -> None:
    def refusal() -> str:
        for dry in (("--dry",), ()):
            done = deployed.shardwright("reboot", ".", "--run", COUNT, *dry)
            assert done.code == 4, done
        return done.err

    spec = (deployed.directory / "cluster.yml").read_text()
    deployed.write(f"{spec}settings: {{databases: 4}}\n")
    assert "[reboot-undeployed]" in refusal()
    deployed.write(spec.replace("down_after: 3", "down_after: 3, quorum: 3"))
    assert is_proved(done := deployed.run("cluster", "--data", "allow=ends-fault-tolerance")), done
    assert "suspends-failover" in refusal()
    hosts[0].exec(f"systemctl disable {SERVER}")
    assert "[reboot-undeployed]" in refusal()
    hosts[0].exec(f"systemctl enable {SERVER}; systemctl stop {SERVER}")
    assert "[reboot-unhealthy]" in refusal()
    assert sum(patches(hosts).values()) == 0


def test_a_single_server_needs_the_consent_and_keeps_its_keys(lab: Lab, tmp_path: Path) -> None:
    (host,) = lab.fresh(1)
    ssh = f"ssh: {{user: deploy, key: {host.ssh_key}, known_hosts: {host.known_hosts}}}"
    password = "security: {password: {env: SHARDWRIGHT_PASSWORD}}"
    made = Environment(
        tmp_path, f"name: trial\nmode: standalone\nengine: bundled\n{ssh}\n{password}\nhosts:\n{row(host)}\n"
    )
    assert (done := made.run()).code == 0, done
    client(host.address, 6379).set("kept", CANARY)
    booted, refused = boot_ids([host]), made.shardwright("reboot", ".")
    assert (refused.code, "restarts-without-replica" in refused.err) == (4, True), refused
    assert not rebooted([host], booted)
    assert (done := made.shardwright("reboot", ".", "--allow", "restarts-without-replica")).code == 0, done
    assert (rebooted([host], booted), client(host.address, 6379).get("kept")) == ({host.name}, CANARY)
