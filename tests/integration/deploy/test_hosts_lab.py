"""Deploys over ssh to real hosts, as an unprivileged user with sudo: all engines, and the ways in which a host fails us."""

from __future__ import annotations

import json
import os
import re
import shutil
import signal
import subprocess
import threading
from pathlib import Path

import pytest
from tests.kit.hints.advice import advised
from tests.kit.hosts.lab_cluster import ENGINES, EXPORTER, Deployed
from tests.kit.lab import Lab, LabHost
from tests.kit.monitoring.metrics import scrape
from tests.kit.projects.environments import CANARY, NEXT, Result, client, logs_in, watched_arguments
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.timeout(600)]


@pytest.fixture
def three(lab: Lab, tmp_path: Path) -> Deployed:
    """Three fresh hosts for a cluster of the bundled engine, which needs no repository."""
    return Deployed(tmp_path, lab.fresh(3), "bundled")


def explained(result: Result, code: int, error: str, *words: str) -> None:
    """The run ended as said, with one error of that code that has these words, and without a traceback."""
    assert result.code == code, result
    assert f"[{error}]" in result.err, result
    for word in words:
        assert word in result.err.split("ERROR", 1)[1], (word, result)
    assert "Traceback" not in result.err, result
    assert CANARY not in result.err + result.out


def sudo_calls(host: LabHost) -> int:
    """How many commands sudo has run for us, by the host's own journal."""
    said = host.exec(["sh", "-c", "journalctl -q _COMM=sudo -o cat | grep -c 'COMMAND=/usr/bin/sh'; true"]).stdout
    return int(said.strip() or 0)


def reloads(host: LabHost) -> int:
    return host.exec("journalctl --sync && journalctl -q -o cat _PID=1").stdout.splitlines().count("Reloading.")


def looks_at_links(host: LabHost) -> int:
    with client(host.address, 6379) as server:
        return server.info("commandstats")["cmdstat_cluster|links"]["calls"]


def ssh_logins(host: LabHost) -> int:
    return host.exec("journalctl --sync && journalctl -q -t sshd -o cat").stdout.count("Accepted publickey")


@pytest.mark.parametrize("name", [pytest.param(n, marks=[pytest.mark.long] * (n != "bundled")) for n in ENGINES])
@pytest.mark.covers("`deploy`, `remove`: the bundled engine")
def test_each_engine_from_bare_hosts(lab: Lab, tmp_path: Path, name: str) -> None:
    engine, more, version = ENGINES[name]
    secret = tmp_path / "metrics.secret"
    secret.touch(0o600)
    secret.write_text("can4ry-of-the-exporters-with-32-bytes")
    cluster = Deployed(tmp_path, lab.fresh(6), engine, more)
    with watched_arguments("can4ry-") as seen:
        first = cluster.run("cluster", "-vv", "--diff")
    assert first.proved, first
    assert seen == []
    assert "can4ry-" not in first.out + first.err
    first_reloads = [reloads(host) for host in cluster.hosts]
    assert max(first_reloads) <= {"bundled": 2, "valkey": 5, "redis": 7}[name]  # packages reload, too
    assert max(map(sudo_calls, cluster.hosts)) <= (48 if name == "bundled" else 54)
    if name == "redis":
        assert max(map(looks_at_links, cluster.hosts)) <= 3
    for host in cluster.hosts:
        assert "cluster_state:ok" in raw_info(host)
        unit = host.exec(
            ["systemctl", "show", "-p", "ActiveState,UnitFileState,MainPID", "shardwright-trial@6379"]
        ).stdout
        assert "ActiveState=active" in unit
        assert "UnitFileState=enabled" in unit
        pid = unit.split("MainPID=")[1].split()[0]
        assert re.search(version, host.exec([f"/proc/{pid}/exe", "--version"], check=False).stdout), name
        listeners = host.exec(["ss", "-Hltn", "sport = :6379"]).stdout.split("\n")
        assert [line.split()[3] for line in listeners if line] == [f"{host.address}:6379"]
        assert host.exec(["sh", "-c", "journalctl | grep -c can[4]ry-; true"]).stdout.strip() == "0"

    if more == EXPORTER:
        pages = [scrape(9121, host.address) for host in cluster.hosts]
        assert [page["redis_cluster_slots_ok"] for page in pages] == [16_384] * 6

    before = [sudo_calls(host) for host in cluster.hosts]
    second = cluster.run()
    assert second.proved, second
    assert second.changed_nothing, second
    calls = [sudo_calls(host) - was for host, was in zip(cluster.hosts, before, strict=True)]
    assert max(calls) <= (6 if name == "bundled" else 8), calls  # a host with packages is asked for security updates
    assert [reloads(host) for host in cluster.hosts] == first_reloads

    if more == "transport: ssh":
        logins = ssh_logins(cluster.hosts[0])
        status = cluster.shardwright("status", ".")
        assert status.code == 0, status
        assert ssh_logins(cluster.hosts[0]) == logins + 1

    cluster.hosts[0].exec(["systemctl", "stop", "shardwright-trial@6379"])
    passwords = "password: {env: NEXT_PASSWORD}, retired: {env: SHARDWRIGHT_PASSWORD}"
    cluster.write(cluster.spec(engine, more).replace("password: {env: SHARDWRIGHT_PASSWORD}", passwords))
    with watched_arguments("can4ry-") as seen:
        repaired = cluster.run("cluster", "-vv", "--diff")
    assert repaired.code == 0, repaired
    assert "restart-needed" not in repaired.out
    assert "can4ry-" not in repaired.out + repaired.err
    assert seen == []
    taken = [(logs_in(h.address, 6379, CANARY), logs_in(h.address, 6379, NEXT)) for h in cluster.hosts]
    assert taken == [(False, True)] * 6

    gone = cluster.run("remove", "--data", "delete_data=trial")
    assert gone.code == 0, gone
    assert cluster.untouched()
    for host in cluster.hosts:
        assert (
            host.exec(["sh", "-c", "find / -xdev -name '*shardwright*' -not -path '/run/*' | wc -l"]).stdout.strip()
            == "0"
        )
        assert "no such user" in host.exec(["id", "shardwright"], check=False).stderr


def raw_info(host: LabHost) -> str:
    info = client(host.address, 6379).execute_command("CLUSTER INFO")
    return "\n".join(f"{k}:{v}" for k, v in info.items())


@pytest.mark.long
def test_a_host_that_is_down_or_has_another_key_stops_the_run_before_any_change(lab: Lab, three: Deployed) -> None:
    lab.stop("h2")
    result = three.run()
    host = three.hosts[1]
    explained(result, 3, "host-unreachable", f"h2 ({host.address}, zone {host.zone})", "nothing was changed")
    lab.start("h2")
    assert three.untouched()

    lab.reset("h2", rekey=True)
    result = three.run()
    explained(result, 3, "host-key-changed", "h2 (", "SHA256:")
    assert len(set(re.findall(r"SHA256:[\w+/]+", result.err))) == 2
    assert three.untouched()
    lab.trust()
    assert three.run().proved


@pytest.mark.long
def test_a_host_without_a_known_key_is_refused(three: Deployed) -> None:
    lines = three.hosts[0].known_hosts.read_text().splitlines()
    fewer = three.directory / "known_hosts"
    fewer.write_text("\n".join(line for line in lines if three.hosts[2].address not in line) + "\n")
    three.write(three.spec("bundled", known_hosts=fewer))
    explained(three.run(), 3, "host-key-unknown", "h3 (", str(fewer))
    assert three.hosts[2].address not in fewer.read_text()
    locked = three.directory / "locked"
    shutil.copy(three.hosts[0].ssh_key, locked)
    subprocess.run(["ssh-keygen", "-q", "-p", "-P", "", "-N", "a passphrase", "-f", locked], check=True)
    three.write(three.spec("bundled").replace(str(three.hosts[0].ssh_key), str(locked)))
    explained(three.run(), 3, "ssh-refused", "h3 (", f"{locked} has a passphrase", f"ssh-add {locked}")
    planned = three.shardwright("plan", ".")
    assert f"ssh-add {locked}" in " ".join(str(planned).split()), "shardwright's own ssh names the cause, too"
    assert three.untouched()


@pytest.mark.long
def test_a_user_without_sudo_is_told_the_rule(three: Deployed) -> None:
    """On a host like any other, and on the first, which has the lock and is asked for it before any is looked at."""
    one = three.hosts[1]
    one.exec(["sh", "-c", "echo 'Defaults:deploy requiretty' >/etc/sudoers.d/tty"])
    explained(three.run(), 3, "sudo-refused", f"{one.name} (", "Defaults:deploy !requiretty")
    one.exec(["rm", "/etc/sudoers.d/tty"])
    for host in (three.hosts[2], three.hosts[0]):
        host.exec(["sh", "-c", "rm -f /etc/sudoers.d/*; sed -i '/^deploy/d; /^%sudo/d' /etc/sudoers"])
        explained(three.run(), 3, "sudo-refused", f"{host.name} (", "deploy", "NOPASSWD", "/etc/sudoers.d/")
    assert three.untouched()


@pytest.mark.long
def test_hosts_that_are_mixed_up_are_told_before_anything_is_written(three: Deployed) -> None:
    """The ways into two hosts are exchanged: what would be made there would be marked as the other's for good."""
    one, two, _ = three.hosts
    spec = three.spec("bundled")
    row = "address: {}, zone: {}"
    crossed = spec
    for host, way in ((one, two), (two, one)):
        crossed = crossed.replace(
            row.format(host.address, host.zone), f"address: {host.address}, connect: {way.address}"
        )
    three.write(crossed)
    refused = three.run()
    assert refused.code == 4, refused
    assert refused.err.count("[address-not-there]") + refused.err.count("and the host that answers has") >= 2, refused
    assert three.untouched()
    three.write(spec)
    assert three.run().proved


@pytest.mark.long
def test_a_limit_that_matches_no_host_is_no_green_run(three: Deployed) -> None:
    for words in (("--limit", "h1,h2"), ("--limit", "h1", "--limit", "h9")):
        refused = three.run("verify", *words)
        explained(refused, 2, "limit-matches-nothing", "h1, h2, h3")
        assert "Connecting" not in refused.err
    for script, data in (("remove", "delete_data=another"), ("prune", "keep=many"), ("drill", "confirm_drill=no")):
        refused = three.run(script, "--data", data)
        assert refused.code == (2 if script == "prune" else 4), refused
        assert "Traceback" not in refused.err, refused
    assert three.untouched()


@pytest.mark.long
def test_a_removal_leaves_no_server_without_its_unit_and_takes_no_user_that_was_there(three: Deployed) -> None:
    three.hosts[0].exec(["useradd", "--system", "svc"])
    spec = three.spec("bundled", "user: svc")
    both = spec.replace("name: h1,", "name: h1, ports: [6379, 6400],", 1)
    three.write(both)
    assert three.run().proved
    three.write(spec)
    explained(three.run("remove", "--data", "delete_data=trial"), 4, "removal-incomplete", "h1 (", "6400")
    assert "cluster_state:ok" in raw_info(three.hosts[0])
    three.write(both)
    most = three.run("remove", "--data", "delete_data=trial", "--exclude", "h3")
    assert most.code == 0, most
    assert "not part of this run (--limit), so nothing was removed there: h3" in most.out, most
    assert not three.untouched()
    last = three.run("remove", "--data", "delete_data=trial")
    assert last.code == 0
    assert three.untouched()
    assert [h.exec(["id", "svc"], check=False).returncode for h in three.hosts] == [0, 1, 1]
    assert "the user svc stays" in most.out
    assert "kernel values stay until the next boot: vm.overcommit_memory 1" in most.out


@pytest.mark.long
def test_a_full_disk_a_read_only_one_and_a_path_in_the_way_are_named_and_repaired(lab: Lab, three: Deployed) -> None:
    lab.faults.mount_disk(three.hosts[1], "/var/lib/shardwright", 256)
    lab.faults.fill_disk(three.hosts[1], "/var/lib/shardwright", 240)
    explained(three.run(), 3, "disk-full", "h2 (", "/var/lib/shardwright", "MiB", "df -h")
    assert three.untouched(three.hosts[1])
    lab.faults.free_disk(three.hosts[1], "/var/lib/shardwright")

    lab.faults.mount_disk(three.hosts[0], "/var/lib/shardwright", 256)
    lab.faults.read_only(three.hosts[0], "/var/lib/shardwright", True)
    explained(three.run(), 3, "read-only", "h1 (", "/var/lib/shardwright", "remount,rw")
    lab.faults.read_only(three.hosts[0], "/var/lib/shardwright", False)

    # Not every file system has `chattr +i`, so a directory takes the file's place. All hosts stop at the barrier.
    three.hosts[1].exec(["mkdir", "-p", "/etc/shardwright/trial/6379.conf/x"])
    result = three.run()
    explained(result, 5, "path-in-the-way", "h2 (", "/etc/shardwright/trial/6379.conf")
    running = [h.exec(["pgrep", "-c", "valkey-server"], check=False).stdout.strip() for h in three.hosts]
    assert running == ["0", "0", "0"]
    three.hosts[1].exec(["rm", "-r", "/etc/shardwright/trial/6379.conf"])
    assert three.run().proved


@pytest.mark.long
def test_ssh_that_dies_in_the_middle_ends_the_run_in_time(lab: Lab, three: Deployed) -> None:
    process = three.start()
    assert process.stderr is not None
    said = []
    for line in process.stderr:
        said.append(line)
        if "create the system user" in line:
            lab.faults.block_ssh(three.hosts[1])
            break
    rest = threading.Thread(target=lambda: said.extend(process.stderr), daemon=True)  # type: ignore[arg-type]
    rest.start()
    assert process.wait(120) in (3, 5), "".join(said)
    rest.join(5)
    text = "".join(said)
    assert "h2 (" in text.split("ERROR", 1)[1]
    lab.faults.heal(three.hosts[1])
    # h2 has not heard that the run ended. It frees the lock when TCP tells it, or after a minute without a heartbeat.
    three.hosts[1].exec(["flock", "--wait=70", "/run/shardwright-deploy-trial.lock", "true"], timeout=90)
    assert three.run().proved


class TestPackages:
    """What apt can do to us."""

    @pytest.fixture
    def redis(self, lab: Lab, tmp_path: Path) -> Deployed:
        return Deployed(tmp_path, lab.fresh(3), "redis")

    @pytest.mark.long
    def test_a_held_lock_is_waited_for_and_named(self, lab: Lab, redis: Deployed) -> None:
        holder = lab.faults.hold_apt_lock(redis.hosts[1])
        result = redis.run("cluster", "--data", "apt_lock_wait=3")
        explained(result, 5, "apt-locked", "h2 (", f"held by process {holder}", "its lock was left alone")
        redis.hosts[1].exec(["kill", "-0", str(holder)])
        lab.faults.release_apt_lock(redis.hosts[1])
        assert redis.run().proved

    @pytest.mark.long
    def test_killed_while_apt_works_and_run_again(self, redis: Deployed) -> None:
        process = redis.start()
        assert process.stderr is not None
        for line in process.stderr:
            if re.search(r" s\] h1.*(mask|install) ", line):
                break
        wait_for(lambda: redis.hosts[0].exec(["pgrep", "-x", "apt-get"], check=False).returncode == 0)
        process.kill()
        process.wait(10)
        assert redis.run().proved
        for host in redis.hosts:
            assert host.exec(["systemctl", "is-active", "redis-server"], check=False).stdout.strip() == "inactive"
            left = host.exec(
                ["sh", "-c", "ls -d /run/shardwright-run.* /usr/sbin/policy-rc.d 2>/dev/null; true"]
            ).stdout
            assert left.strip() == ""

    @pytest.mark.long
    def test_a_version_that_is_not_offered_installs_nothing(self, redis: Deployed) -> None:
        redis.write(redis.spec('{product: redis, version: "8.0"}'))
        explained(redis.run(), 4, "engine-not-offered", "apt offers redis-server 5:7.0.15", "8.0", "apt-cache policy")
        assert all("no packages" in h.exec(["dpkg", "-l", "redis-server"], check=False).stderr for h in redis.hosts)

    @pytest.mark.long
    def test_the_newest_fitting_version_is_taken_and_what_apt_keeps_back_is_told_first(self, redis: Deployed) -> None:
        """A repository of the host's own has a newer series, or a version that upgrades another package; one is dead."""
        one, two, three = redis.hosts
        repository(one, "redis-server=5:8.0.9 redis-tools=5:8.0.9")
        one.exec(
            ["sh", "-c", "echo 'deb [trusted=yes] http://127.0.0.1:9/other x main' >>/etc/apt/sources.list.d/own.list"]
        )
        repository(three, "redis-server=5:7.0.99 redis-tools=5:7.0.99 hostname=99", "Depends: hostname (>= 99)")
        redis.write(redis.spec('{product: redis, version: "7.0", suite: own}'))
        shown = redis.run("cluster", "--dry")
        assert "install redis-server redis-tools from own (Redis 7.0.99), which upgrades hostname 3." in shown.out, (
            shown
        )
        three.exec(["sh", "-c", "rm /etc/apt/sources.list.d/own.list; apt-get -q update"])

        two.exec(["sh", "-c", "apt-get -q update; apt-mark hold redis-server"])
        redis.write(redis.spec('{product: redis, version: "7.0"}'))
        explained(redis.run(), 4, "package-held", "h2 (", "apt-mark unhold redis-server", "nothing was changed")
        pin = "Package: redis-*\\nPin: version 5:7.0*\\nPin-Priority: -1\\n"
        two.exec(["sh", "-c", f"apt-mark unhold redis-server; printf '{pin}' >/etc/apt/preferences.d/x"])
        explained(redis.run(), 4, "package-pinned", "h2 (", "redis-server 5:7.0.", "apt-cache policy redis-server")
        two.exec(["rm", "/etc/apt/preferences.d/x"])

        redis.write(redis.spec('{product: redis, version: "7.0", suite: bookworm}'))
        assert redis.run().proved
        newest = "apt-cache madison redis-server | awk '{ print $3 }' | grep ':7[.]0' | sort -V | tail -n 1"
        offered = one.exec(["sh", "-c", newest]).stdout.strip()
        for host in redis.hosts:
            assert host.exec(["dpkg-query", "-W", "-f", "${Version}", "redis-server"]).stdout == offered

    @pytest.mark.long
    def test_a_suite_that_no_source_has(self, redis: Deployed) -> None:
        redis.write(redis.spec("{product: redis, suite: bookworm-nowhere}"))
        explained(redis.run(), 4, "suite-missing", "bookworm-nowhere", "/etc/apt/sources.list")

    @pytest.mark.long
    def test_a_running_service_of_the_distribution_is_left_alone(self, redis: Deployed) -> None:
        host = redis.hosts[2]
        host.exec(["sh", "-c", "apt-get -q update && DEBIAN_FRONTEND=noninteractive apt-get -qy install redis-server"])
        pid = host.exec(["systemctl", "show", "-p", "MainPID", "--value", "redis-server"]).stdout.strip()
        result = redis.run()
        explained(
            result, 4, "distribution-service-running", "h3 (", f"pid {pid}", "systemctl disable --now redis-server"
        )
        assert host.exec(["systemctl", "is-active", "redis-server"]).stdout.strip() == "active"
        assert redis.untouched()
        host.exec(advised("distribution-service-running", result.err, "systemctl"))
        assert redis.run().proved
        assert host.exec(["systemctl", "is-enabled", "redis-server"], check=False).stdout.strip() == "masked"

        # As unattended-upgrades does: our server goes on, and it is said that its next start changes the program.
        ours = ["systemctl", "show", "-p", "MainPID", "--value", "shardwright-trial@6379"]
        pid = host.exec(ours).stdout
        upgrade = "DEBIAN_FRONTEND=noninteractive apt-get -qy install --reinstall redis-server redis-tools"
        done = host.exec(["sh", "-c", upgrade])
        assert host.exec(ours).stdout == pid
        assert "(deleted)" in host.exec(["readlink", f"/proc/{pid.strip()}/exe"]).stdout, done
        for told in (redis.run("verify"), redis.shardwright("verify", ".")):
            assert told.out.count("[restart-needed] h3:6379: its binary was replaced") == 1, told


def repository(host: LabHost, packages: str, more: str = "X-More: none") -> None:
    """Give the host a repository of its own, with these empty packages; `more` is a line of the first one's control file."""
    control = "Package: %s\\nVersion: %s\\nArchitecture: all\\nMaintainer: x <x@x>\\nDescription: x\\n%s\\n"
    script = (
        f"set -e; mkdir -p /srv/own /root/own/DEBIAN; cd /root/own; more='{more}'; for pair in {packages}; do "
        f"printf '{control}' ${{pair%=*}} ${{pair#*=}} \"$more\" >DEBIAN/control; more='X-More: none'; "
        "f=/srv/own/${pair%=*}.deb; "
        "dpkg-deb -b . $f; { dpkg-deb -f $f; echo Filename: ./${f##*/}; echo Size: $(stat -c %s $f); "
        "echo SHA256: $(sha256sum <$f | cut -c -64); echo; } >>/srv/own/Packages; done; "
        "cd /srv/own; echo 'Suite: own' >Release; echo 'SHA256:' >>Release; "
        'echo " $(sha256sum <Packages | cut -c -64) $(stat -c %s Packages) Packages" >>Release; '
        "echo 'deb [trusted=yes] file:/srv/own ./' >/etc/apt/sources.list.d/own.list; apt-get -q update"
    )
    host.exec(["sh", "-c", script])


@pytest.mark.long
def test_a_bus_port_closed_one_way_is_named_by_pair(lab: Lab, three: Deployed) -> None:
    one, two, _ = three.hosts
    lab.faults.block_port(two, 16379, one)
    result = three.run()
    explained(result, 5, "firewall-blocks-member", f"{one.name} to {two.address}:16379")
    lab.faults.heal(two)
    assert three.run().proved

    # Cut between two hosts alone, both are still reached by the third, and the cluster says that it is ok.
    lab.faults.block_port(two, 16379, one)
    wait_for(lambda: (found := three.run("verify")).code == 1 and found.out.count("[link-down]") == 2, limit=90)
    assert all("cluster_state:ok" in raw_info(host) for host in three.hosts)
    lab.faults.heal(two)
    wait_for(lambda: three.run("verify").proved, limit=90)


@pytest.mark.long
def test_through_a_jump_host_that_is_a_member_and_with_keys_of_hosts_that_are_new(three: Deployed) -> None:
    """By pyinfra's connections, and by those of the command line: key, user and known_hosts go for the jump host, too."""
    gate, *rest = three.hosts
    known = three.directory / "known_hosts"
    rows = three.spec("bundled", "transport: ssh", known_hosts=known)
    three.write(rows.replace("ssh: {", f"ssh: {{jump: {gate.address}, strict_host_key: false, "))
    for run in (three.run, lambda: three.shardwright("apply", ".", "--restart")):
        known.write_text("")
        result = run()
        assert result.proved, result
        assert "no-lock" not in result.out + result.err, result
        assert {line.split()[0] for line in known.read_text().splitlines()} == {h.address for h in three.hosts}
    for host in rest:
        said = host.exec("journalctl -q -u ssh -o cat | grep 'Accepted publickey for deploy'").stdout
        assert f"from {gate.address} " in said
        assert len([line for line in said.splitlines() if f"from {gate.address} " not in line]) == 0


@pytest.mark.long
def test_logins_that_greet_use_csh_and_allow_one_session(three: Deployed) -> None:
    """On the host with the lock, on another, and from a first deploy to a run of the command line by ssh of its own."""
    first, second, third = three.hosts
    first.exec(["sh", "-c", "sed -i '1i echo Welcome, all is watched; echo -n and logged.' /home/deploy/.bashrc"])
    first.exec(["sh", "-c", "usermod -s /bin/bash deploy; echo 'No entry!' >/etc/issue.net"])
    sshd = "printf 'MaxSessions 1\\nBanner /etc/issue.net\\n' >/etc/ssh/sshd_config.d/strict.conf; systemctl reload ssh"
    first.exec(["sh", "-c", sshd])
    install = (
        "apt-get -q update && DEBIAN_FRONTEND=noninteractive apt-get -qy install tcsh && usermod -s /bin/tcsh deploy"
    )
    second.exec(["sh", "-c", install])
    assert "Welcome" in first.ssh("true").stdout
    assert second.ssh("echo $tcsh").stdout.strip()
    assert three.run().proved
    assert three.run().changed_nothing
    applied = three.shardwright("apply", ".", "--restart")
    assert applied.code == 0, applied
    assert "no-lock" not in applied.out + applied.err, applied

    third.exec(["usermod", "-s", "/usr/sbin/nologin", "deploy"])
    explained(three.run("verify"), 3, "shell-refused", "h3 (", "This account is currently not available", "usermod -s")
    third.exec(["usermod", "-s", "/bin/sh", "deploy"])
    third.exec(["sh", "-c", "echo 'MaxSessions 0' >/etc/ssh/sshd_config.d/strict.conf; systemctl reload ssh"])
    explained(three.run("verify"), 3, "session-refused", "h3 (", "MaxSessions 10")


@pytest.mark.long
def test_damaged_data_is_named_with_the_servers_words_and_left_alone(three: Deployed) -> None:
    assert three.run().proved
    host, unit, data = three.hosts[1], "shardwright-trial@6379", "/var/lib/shardwright/trial/6379"
    assert host.exec(f"systemctl show -p OOMPolicy --value {unit}").stdout.strip() == "continue"
    host.exec(f"systemctl stop {unit} && cp -a {data}/appendonlydir /root/kept")
    host.exec(f"truncate -s 40 {data}/appendonlydir/*.base.rdb")
    before = host.exec(f"cd {data} && sha256sum appendonlydir/* nodes.conf").stdout
    result = three.run()
    explained(result, 5, "data-damaged", "h2 (", f"its data in {data}: appendonly.aof.", ".base.rdb (Short read")
    assert "--into lost-shards" in result.err
    assert "--fix" not in result.err
    wait_for(lambda: host.exec(f"systemctl is-failed {unit}", check=False).returncode == 0)
    seen = three.run("verify")
    assert seen.code == 1, seen
    for words in ("node-silent", "server-failed", "RDB"):
        assert words in seen.out, (words, seen)
    assert host.exec(f"cd {data} && sha256sum appendonlydir/* nodes.conf").stdout == before
    host.exec(f"rm -r {data}/appendonlydir && cp -a /root/kept {data}/appendonlydir")
    assert three.run().proved


@pytest.mark.long
def test_storage_is_mounted_first_and_only_one_private_file_has_the_password(three: Deployed) -> None:
    mounts = "mounts: [{source: tmpfs, target: /var/lib/shardwright, fstype: tmpfs, options: [size=300m, mode=0755]}]"
    three.write(three.spec("bundled", mounts))
    result = three.run()
    assert result.proved, result
    for host in three.hosts:
        assert host.exec("findmnt -no FSTYPE /var/lib/shardwright").stdout.strip() == "tmpfs"
        assert len(host.exec("grep /var/lib/shardwright /etc/fstab").stdout.splitlines()) == 1
        assert host.exec("findmnt -no TARGET -T /var/lib/shardwright/trial/6379/nodes.conf").stdout.strip() == (
            "/var/lib/shardwright"
        )
        search = "grep -rl --exclude-dir=proc --exclude-dir=sys 'can4r[y]-' / 2>/dev/null; true"
        holders = host.exec(["sh", "-c", search], timeout=120).stdout.split()
        assert holders == ["/etc/shardwright/trial/6379.conf"]
        assert host.exec(["stat", "-c", "%a %U %G", holders[0]]).stdout.split() == ["640", "root", "shardwright"]
        assert "Permission denied" in host.ssh(f"cat {holders[0]}", check=False).stderr
    assert three.run().changed_nothing
    victim = three.hosts[2]
    victim.exec("systemctl stop shardwright-trial@6379; umount /var/lib/shardwright")
    again = three.run()
    explained(again, 4, "data-dir-unmarked", "h3 (", "/var/lib/shardwright/trial/6379", "mount the file system")


@pytest.mark.long
def test_packets_that_are_lost_end_in_a_proof_or_in_names(lab: Lab, tmp_path: Path) -> None:
    """Two nodes a host, so that primaries have replicas elsewhere."""
    made = Deployed(tmp_path, lab.fresh(3), "bundled")
    text = made.spec("bundled").replace("replicas: 0", "replicas: 1").replace("spread: none", "spread: host")
    made.write(re.sub(r"(zone: \w+)}", r"\1, ports: [6379, 6380]}", text))
    for host in made.hosts:
        lab.faults.lose(host, 0.3, *(h for h in made.hosts if h is not host))
    result = made.run(timeout=400)
    dropped = [lab.faults.dropped(host) for host in made.hosts]
    assert sum(dropped) > 20 * len(made.hosts)
    assert min(dropped) > 5
    if not result.proved:
        assert result.code in (1, 5), result
        assert any(f"{host.name}:63" in result.err + result.out for host in made.hosts), result
        assert "Traceback" not in result.err
    lab.faults.heal()
    assert made.run().proved

    two = made.hosts[1]
    for port in (6379, 6380):
        lab.faults.lose_large(two, port, *(h for h in made.hosts if h is not two))
    blind = made.run("verify")
    assert blind.code == 1, blind
    assert "canary-not-replicated" in blind.out
    assert f"{two.name}:63" in blind.out
    assert lab.faults.dropped(two) > 0
    lab.faults.heal()
    assert made.run("verify").proved


@pytest.mark.long
def test_a_disk_that_fills_under_running_servers_changes_and_restarts_nothing(lab: Lab, three: Deployed) -> None:
    two = three.hosts[1]
    lab.faults.mount_disk(two, "/var/lib/shardwright", 256)
    assert three.run().proved
    # A server that can't save its list of nodes ends itself, and nodes that just met still write theirs.
    wait_for(lambda: two.exec("find /var/lib/shardwright -name nodes.conf -newermt '-3 seconds'").stdout == "")
    pid = two.exec("systemctl show -p MainPID --value shardwright-trial@6379").stdout
    lab.faults.fill_disk(two, "/var/lib/shardwright", 240)
    server = client(two.address, 6379)
    server.execute_command("BGSAVE")
    wait_for(lambda: server.info("persistence")["rdb_last_bgsave_status"] == "err")
    for script in ("cluster", "verify"):
        explained(three.run(script), 3, "disk-full", "h2 (", "0 MiB are free", "/var/lib/shardwright", "df -h")
    assert two.exec("systemctl show -p MainPID --value shardwright-trial@6379").stdout == pid
    lab.faults.free_disk(two, "/var/lib/shardwright")
    unproved = three.run()
    assert unproved.code == 1, unproved
    assert "persistence-failing" in unproved.out
    assert "h2:6379" in unproved.out
    server.execute_command("BGSAVE")
    wait_for(lambda: server.info("persistence")["rdb_last_bgsave_status"] == "ok")
    assert three.run().changed_nothing
    assert two.exec("systemctl show -p MainPID --value shardwright-trial@6379").stdout == pid


@pytest.mark.long
def test_runs_over_ssh_exclude_one_another_whatever_their_limits(lab: Lab, three: Deployed) -> None:
    assert three.run().proved
    three.write(three.spec("bundled", "settings: {timeout: 7}"))
    dry = three.run("cluster", "--limit", "h2", "--dry")
    assert re.findall(r"settings\.timeout +\S+ -> 7 on (.*?)  at once", dry.out) == ["h2:6379"], dry
    first = three.start("cluster", "--limit", "h2")
    assert first.stderr is not None
    for line in first.stderr:
        if "h2: rewrite " in line:
            break
    os.kill(first.pid, signal.SIGSTOP)
    try:
        others = (three.run("cluster", "--limit", "h3"), three.shardwright("apply", "."))
    finally:
        os.kill(first.pid, signal.SIGCONT)
    for other in others:
        explained(other, 4, "locked", "h1 (", f"pid {first.pid}", "since")
    first.communicate(timeout=120)
    assert first.returncode == 0
    assert [client(h.address, 6379).config_get("timeout")["timeout"] for h in three.hosts] == ["0", "7", "0"]
    lab.faults.block_ssh(three.hosts[0], refuse=True)
    third = three.run("cluster", "--limit", "h3")
    assert third.code == 0, third
    assert "lock-elsewhere" not in third.out, "h2 and h3 are a majority"
    assert "setting-left-out" in third.out
    assert [client(h.address, 6379).config_get("timeout")["timeout"] for h in three.hosts] == ["0", "7", "7"]
    verified = three.shardwright("verify", ".", "--json")
    found = {f["code"]: f for f in json.loads(verified.out)["findings"]}
    assert (verified.code, found["setting-differs"]["subject"]) == (1, "h1:6379"), verified
    assert "not looked at: h1 (" in found["host-left-out"]["message"]
    lab.faults.heal()
    assert advised("host-left-out", third.out, "run it again without --limit")
    assert advised("setting-left-out", third.out, "run the deploy for all hosts")
    whole = three.run()
    assert (whole.proved, "-left-out" in whole.out) == (True, False), whole
    assert [client(h.address, 6379).config_get("timeout")["timeout"] for h in three.hosts] == ["7"] * 3


@pytest.mark.long
def test_archives_that_fail_and_the_wrong_engine_are_named_for_each_host(lab: Lab, tmp_path: Path) -> None:
    """One host has Valkey where Redis should be, one reaches no mirror, one gets a package that is not what was signed."""
    made = Deployed(tmp_path, lab.fresh(3), "redis")
    one, two, three = made.hosts
    one.exec(
        "apt-get -q update && DEBIAN_FRONTEND=noninteractive apt-get -qy install --no-install-recommends redis-server"
    )
    one.exec("systemctl disable --now redis-server")
    one.exec("printf '#!/bin/sh\necho Valkey server v=8.0.1 sha=0 bits=64\n' >/usr/bin/redis-check-rdb")
    nowhere = "deb [trusted=yes] http://127.0.0.1:9/debian bookworm main"
    for host, line in ((two, nowhere), (three, "deb [trusted=yes] file:/srv/repo ./")):
        host.exec("mkdir /root/apt && mv /etc/apt/sources.list* /root/apt/ && rm -rf /var/lib/apt/lists/*")
        host.exec(f"echo '{line}' >/etc/apt/sources.list")
    three.exec(
        "set -e; mkdir -p /srv/repo /root/p/DEBIAN; for name in redis-server redis-tools; do cd /root/p; "
        "printf 'Package: %s\\nVersion: 5:7.0.99\\nArchitecture: all\\nMaintainer: x <x@x>\\nDescription: x\\n' $name "
        ">DEBIAN/control; dpkg-deb -b . /srv/repo/$name.deb; cd /srv/repo; dpkg-deb -f $name.deb >>Packages; "
        "printf 'Filename: ./%s.deb\\nSize: %s\\nSHA256: %064d\\n\\n' $name $(stat -c %s $name.deb) 0 >>Packages; done"
    )
    explained(
        made.run(), 4, "apt-failed", "h2 (", "http://127.0.0.1:9/debian", "engine: bundled", "nothing was changed"
    )
    repair = "rm /etc/apt/sources.list; mv /root/apt/* /etc/apt/; rm -rf /var/lib/apt/lists/*; apt-get -q update"
    two.exec(repair)
    result = made.run()
    assert result.code == 5, result
    said = result.err.split("ERROR", 1)[1]
    for host, words in (
        (one, ("[engine-version]", "Valkey server v=8.0.1", "wanted redis", "engine: bundled")),
        (three, ("[apt-failed]", "Hash Sum mismatch", "engine: bundled")),
    ):
        block = next(part for part in said.split("\n- ") if f"{host.name} ({host.address}" in part)
        assert [word for word in words if word not in block] == [], block
    assert "Candidate: 5:7.0." in one.exec(advised("engine-version", said, "apt-cache")).stdout
    assert three.exec("command -v redis-server", check=False).stdout == ""
    three.exec(repair)
    one.exec("DEBIAN_FRONTEND=noninteractive apt-get -qy install --reinstall redis-tools")
    assert made.run().proved
