"""A host with sudo-rs and Rust coreutils, as Ubuntu has them since 25.10. Its sudo needs a password."""

from __future__ import annotations

import re
import shlex
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from tests.kit.hosts.one_host import CLUSTER, KEYS, OneHost
from tests.kit.lab import Lab, LabHost
from tests.kit.lab.systems import use_rust_programs
from tests.kit.projects.environments import CANARY, NEXT
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.timeout(2400)]

RIGHT, WRONG = (f", sudo_password: {{env: {name}_PASSWORD}}" for name in ("NEXT", "SHARDWRIGHT"))
UPGRADE = "deploy . --data allow=switches-to-valkey,restarts-without-replica"
REMOVE = "remove . --data delete_data=trial"


@pytest.fixture(scope="module")
def host(lab: Lab) -> LabHost:
    (made,) = lab.fresh(1)
    use_rust_programs(made)
    assert "sudo-rs" in made.ssh("sudo --version 2>&1").stdout
    assert "uutils" in made.ssh("sync --version").stdout
    assert made.ssh("sudo -n id -u").stdout == "0\n"
    made.exec("chpasswd", stdin=f"deploy:{NEXT}\n")
    return made


def sudo_rule(host: LabHost, tag: str = "") -> None:
    host.exec(f"echo {shlex.quote(f'deploy ALL=(ALL:ALL) {tag} ALL')} >/etc/sudoers.d/deploy")


@contextmanager
def traced_syncs(host: LabHost, trace: Path) -> Iterator[None]:
    """Record the syncs of all processes that the host's systemd and sshd start."""
    first = host.machine.leader()
    children = Path(f"/proc/{first}/task/{first}/children").read_text().split()
    parents = [str(first), *(pid for pid in children if Path(f"/proc/{pid}/comm").read_text() == "sshd\n")]
    calls = "trace=sync,syncfs,fsync,fdatasync"
    with subprocess.Popen(["strace", "-fqqy", "-o", trace, "-e", calls, "-p", ",".join(parents)]) as strace:
        try:
            for pid in parents:
                status = Path(f"/proc/{pid}/status")
                wait_for(lambda status=status: f"TracerPid:\t{strace.pid}\n" in status.read_text(), "strace", limit=60)
            yield
        finally:
            strace.terminate()


def test_deploy_twice_upgrade_and_remove(host: LabHost, tmp_path: Path) -> None:
    sudo_rule(host)
    site = OneHost(tmp_path, host, "redis", ssh=RIGHT)
    first = site.does("deploy .")
    assert first.proved
    assert "no-lock" not in first.out + first.err
    site.clients().mset_nonatomic(KEYS)
    assert site.does("deploy .").changed_nothing

    site.wants("bundled", ssh=RIGHT)
    assert site.does(UPGRADE).proved
    assert (site.engines(), site.clients().mget_nonatomic([*KEYS])) == ({"valkey"}, [*KEYS.values()])
    site.does("drift . --hosts")
    site.does(REMOVE)
    assert site.leftovers() == []


def test_deploys_backups_and_restores_never_sync_the_whole_machine(host: LabHost, tmp_path: Path) -> None:
    sudo_rule(host, "NOPASSWD:")
    site = OneHost(tmp_path, host, "bundled", CLUSTER + "storage: [{use: backup, path: /var/backups/sets}]")
    with traced_syncs(host, trace := tmp_path / "trace"):
        site.does("deploy .")
        site.clients().mset_nonatomic(KEYS)
        site.does("backup . --to sets --copy-to /var/backups/sets --via h1")
        site.does(REMOVE)
        site.does("restore . --from sets")
        assert site.clients().mget_nonatomic([*KEYS]) == [*KEYS.values()]
        site.does(REMOVE)
    calls = trace.read_text()
    assert not re.search(r" sync\(", calls)
    for name in (
        ".shardwright-running.new",
        "6379.nodes.conf.new",
        ".shardwright-seed/incoming",
        "manifest.json",
        "/etc/shardwright/trial",
    ):
        assert re.search(rf"fdatasync\(\d+<.*{re.escape(name)}>", calls), name


@pytest.mark.parametrize(("ssh", "advice"), [("", "set ssh.sudo_password"), (WRONG, "correct the password")])
def test_a_missing_or_wrong_password_is_named(host: LabHost, tmp_path: Path, ssh: str, advice: str) -> None:
    sudo_rule(host)
    refused = OneHost(tmp_path, host, "bundled", ssh=ssh).types("deploy .")
    assert (refused.code, "[sudo-refused]" in refused.err, advice in refused.err) == (3, True, True), refused
    assert CANARY not in refused.out + refused.err


def test_ansible_becomes_root_with_a_password(host: LabHost, tmp_path: Path) -> None:
    sudo_rule(host)
    for ssh, advice in (("", "--ask-become-pass"), (WRONG, "the become password was rejected")):
        refused = OneHost(tmp_path, host, "bundled", ssh=ssh).play()
        assert ("sudo-refused" in refused.out, advice in refused.out) == (True, True), refused
    site = OneHost(tmp_path, host, "bundled", ssh=RIGHT)
    assert (played := site.play(timeout=900)).code == 0, played
    assert site.clients().set("key", "value")
    assert (played := site.play(timeout=900)).changed_nothing, played
    site.does(REMOVE)
