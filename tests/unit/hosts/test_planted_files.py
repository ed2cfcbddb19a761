"""What another user plants in place of a pidfile, a lock or one of our scripts gets nothing from root.

`daemon` is the servers' user, and `nobody` is a stranger. All links, programs and processes are the test's own.
"""

from __future__ import annotations

import os
import shlex
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path

import pytest
from tests.kit.loopback.blueprint_site import Site, site
from tests.kit.loopback.host_changes import sh
from tests.kit.privileges import OTHER_PROCESSES, OTHER_USERS, needs_root, skip_unless_root_may
from tests.kit.waiting import wait_for
from tests.unit.hosts.other_users import GID, PRIVATE, UID, Host, give, host, look, their_link, with_library

from shardwright.app.health.members import members_script
from shardwright.platforms.hosts import bootstrap
from shardwright.platforms.hosts.control.lock import _HOLD
from shardwright.platforms.hosts.state.host_questions import script_text
from shardwright.platforms.hosts.state.host_warnings import host_warnings
from shardwright.platforms.hosts.state.parse import parse

__all__ = ["host", "sh"]

pytestmark = [pytest.mark.root, skip_unless_root_may(OTHER_USERS)]

PORT, USER = "23090", "daemon"
"""The servers' user needs a group of its name, which `nobody` lacks on Debian."""
ME, OTHER = "2" * 40, "1" * 40
NODES = f"{ME} 192.0.2.7:{PORT}@33090 myself,master - 0 0 1 connected 0-16383\nvars currentEpoch 1 lastVoteEpoch 0\n"
"""Of a node that had another address."""


class Servers:
    """The files of a host without a service manager. No server runs."""

    def __init__(self, host: Host, root: Path) -> None:
        made = site(root, int(PORT))
        machine = made.spec.hosts[0]
        machine = replace(machine, connect="", ssh=replace(machine.ssh, sudo=True))
        self.site = Site(root, replace(made.spec, user=USER, hosts=(machine,)))
        self.host, self.blueprint = host, self.site.blueprint
        Path(self.blueprint.engine.server).parent.mkdir(parents=True)
        self.site.write()
        instance = self.blueprint.instances[0]
        self.data, self.pidfile = Path(instance.data), Path(instance.pidfile)
        self.nodes, self.copy = self.data / "nodes.conf", Path(instance.config).with_suffix(".nodes.conf")

    def guard(self, words: str) -> tuple[int, str]:
        return self.host.run(f"sh {self.blueprint.guard} {words}")

    def control(self, verb: str) -> tuple[int, str]:
        return self.host.run(f"SHARDWRIGHT_STOP_SECONDS=5 sh {self.blueprint.control} {verb} {PORT}")

    def write(self, path: Path, text: str) -> None:
        path.write_text(text)
        shutil.chown(path, USER, USER)


@pytest.fixture
def servers(host: Host) -> Servers:
    return Servers(host, host.base / "site")


@contextmanager
def waiting_in(directory: Path, programs: Path, user: str) -> Iterator[subprocess.Popen[bytes]]:
    """A process that looks like a server in its data directory."""
    program = shutil.copy(shutil.which("cat"), programs / "redis-server")
    with subprocess.Popen([program], stdin=subprocess.PIPE, cwd=directory, user=user) as process:
        yield process


# --- the guard ---------------------------------------------------------------------------------------------------------


def test_the_guard_reads_and_writes_no_file_of_root_through_links(servers: Servers) -> None:
    private = servers.host.private
    assert servers.guard(f"adopt {PORT}") == (0, "")
    (servers.pidfile.parent / "config.sha256.new").symlink_to(private)
    assert "[run-dir-unwritable]" in servers.guard(f"check {PORT}")[1]
    servers.write(servers.nodes, "cut short")
    (servers.data / ".shardwright-unreadable").symlink_to(private)
    code, output = servers.guard(f"ask {PORT}")
    assert (code, "nodes-conf-damaged" in output, "may read this" in output) == (78, True, False), output
    servers.pidfile.symlink_to(private)
    assert servers.guard(f"become {PORT}")[0] == 78
    assert private.read_text() == PRIVATE


def test_links_from_before_the_first_deploy_are_not_written_through(servers: Servers) -> None:
    private = servers.host.private
    servers.write(servers.nodes, NODES)
    for ending in ("expected.new", "nodes.conf.new", "nodes.conf"):
        their_link(servers.copy.with_name(f"{PORT}.{ending}"), private)
    assert (servers.guard(f"adopt {PORT}"), servers.guard(f"keep {PORT}={ME}")) == ((0, ""), (0, ""))
    assert (private.read_text(), private.stat().st_mode & 0o777, private.stat().st_gid) == (PRIVATE, 0o600, 0)
    assert servers.copy.read_text() == NODES


def test_named_pipes_hold_up_no_script(servers: Servers) -> None:
    for path in (servers.pidfile, servers.nodes):
        os.mkfifo(path, 0o666)
    assert servers.guard(f"running {PORT}") == (0, "")
    assert servers.guard(f"nodes {PORT}")[1].split()[:3] == ["nodes", PORT, "lost"]
    assert "[nodes-conf-unlike]" in servers.guard(f"restore {PORT}")[1]
    assert (servers.control("status")[0], servers.control("stop")[0]) == (3, 0)


def test_the_servers_user_gets_no_variable_of_root(servers: Servers) -> None:
    load = f"eval \"$(sed '/^verb=/,$d' {servers.blueprint.guard})\""
    for way in ("", "su"):
        code, output = servers.host.run(f"{load}\nswitch_by={way}\nas_user sh -c 'id -un; env'")
        assert (code, output.split()[0], "OF_ROOT" in output) == (0, USER, False), output


def test_a_node_with_a_new_address_is_known_by_the_copy_of_its_list(servers: Servers) -> None:
    servers.write(servers.nodes, NODES)
    assert servers.guard(f"keep {PORT}={ME}") == (0, "")
    assert servers.guard(f"check {PORT}") == (0, "")

    servers.copy.chmod(0o600)  # as earlier releases have left it
    code, output = servers.guard(f"check {PORT}")
    assert (code, "[config-unreadable]" in output, output.endswith("hint: deploy again\n")) == (78, True, True), output
    assert servers.guard(f"adopt {PORT}") == (0, "")  # a deploy, before each start
    assert servers.guard(f"check {PORT}") == (0, "")

    servers.copy.write_text("cut short")
    assert servers.guard(f"check {PORT}") == (0, "")
    servers.copy.write_text(NODES.replace(ME, OTHER))
    assert "[nodes-conf-of-another]" in servers.guard(f"check {PORT}")[1]


def test_a_list_of_nodes_that_the_server_may_not_read_is_not_called_damaged(servers: Servers) -> None:
    servers.nodes.write_text(NODES)
    servers.nodes.chmod(0o600)
    assert servers.guard(f"nodes {PORT}")[1].splitlines()[-1].split()[:3] == ["nodes", PORT, "unreadable"]
    code, output = servers.guard(f"check {PORT}")
    assert (code, "[data-dir-unwritable]" in output, "Permission denied" in output) == (78, True, True), output


# --- pidfiles ----------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("owner", ["root", USER])
@pytest.mark.parametrize("sender", ["stop", "drill", "remount"])
@needs_root(OTHER_PROCESSES)
def test_a_pidfile_ends_only_a_process_of_the_servers_user(servers: Servers, sender: str, owner: str) -> None:
    host = servers.host
    with waiting_in(servers.data, host.base, owner) as process:
        servers.write(servers.pidfile, f"{process.pid}\n")
        if sender == "stop":
            Path(servers.blueprint.guard).write_text("#!/bin/sh\n")  # no handover: nothing listens
            servers.control("stop")
        elif sender == "drill":
            values = f"SW_NAME=planted SW_USER={USER} SW_VERB="
            host.run(f"{values}\n{with_library('drill.sh')}\nkill_server {PORT} {servers.pidfile} {servers.data}")
        else:
            library = with_library("services.sh") + script_text("remove.sh")
            host.run(f"{library}\nkill_instance direct none {servers.data} {process.pid} {USER}")
    assert (process.returncode == 0) == (owner == "root")


# --- our scripts, below a directory of another user --------------------------------------------------------------------


def planted_script(path: Path, host: Host) -> Path:
    """Writes a script of `nobody` that passes for a guard. Returns the file in which it notes who runs it."""
    witness = host.theirs / "witness"
    path.write_text(f"#!/bin/sh\nid -u >>{witness}\nprintf 'drill\\tplanted\\n'\ntalk() {{ :; }}\nverb=\n")
    give(path).chmod(0o755)
    return witness


@pytest.mark.parametrize("caller", ["inspection", "change", "restart", "fact"])
def test_a_planted_guard_runs_as_its_owner(host: Host, caller: str) -> None:
    (host.theirs / "cache").mkdir()
    guard = host.theirs / "cache/shardwright-guard"
    witness = planted_script(guard, host)
    scripts = {
        "inspection": look(replace(host.blueprint(), guard=str(guard)), "nodes"),
        "change": f"set -- .\n{with_library('apply.sh')}\nguarded {guard} adopt {PORT}",
        "restart": f"{with_library('services.sh')}\nask_guard {guard} {PORT}",
        "fact": members_script("cache", str(host.theirs), 1),
    }
    _, output = host.run(scripts[caller])
    assert witness.read_text() == f"{UID}\n", output
    assert parse(output.splitlines()).drill == "" or caller == "fact"


def test_root_runs_no_script_that_all_users_can_write(host: Host) -> None:
    script = host.base / "guard"
    witness = planted_script(script, host)
    os.chown(script, 0, 0)
    script.chmod(0o777)
    code, output = host.run(f"{script_text('other_users.sh')}\nrun_script {script}")
    assert (code, output.split()[0], witness.exists()) == (1, "[path-not-protected]", False)


@pytest.mark.parametrize("parent", ["base", "theirs"])
def test_paths_below_a_directory_of_another_user_work_with_a_warning(host: Host, parent: str) -> None:
    servers = Servers(host, getattr(host, parent) / "site")
    guard = servers.blueprint.guard
    assert host.run(f"{script_text('other_users.sh')}\nrun_script {guard} adopt {PORT}") == (0, "")
    assert servers.copy.with_name(f"{PORT}.expected").stat().st_uid == 0
    state = parse(host.run(look(servers.blueprint, "nodes disks"))[1].splitlines())
    assert state.nodes_of(int(PORT)).live == "lost"
    warnings = host_warnings(servers.site.spec, servers.blueprint, state)
    texts = [text for code, text in warnings if code == "path-not-protected"]
    assert [f"can change {host.theirs} (owner nobody:" in text for text in texts] == [True] * (parent == "theirs")


def test_a_file_that_becomes_a_link_while_root_writes_it_changes_nothing_of_root(host: Host) -> None:
    """The stand-in for `base64` acts for the other user, between the file's creation and its new owner."""
    swap = f'for new in {host.theirs}/.shardwright.*; do ln -sf {host.private} "$new"; done'
    script = f"set -- .\n{with_library('apply.sh')}\nlabel() {{ :; }}\nbase64() {{ {swap}; cat; }}\n"
    host.run(f"{script}put {host.theirs}/7000.conf nobody '' 0644", b"port 7000\n")
    assert (host.theirs / "7000.conf").is_symlink()  # the swap took place
    status = host.private.stat()
    assert (status.st_uid, status.st_mode & 0o777, host.private.read_text()) == (0, 0o600, PRIVATE)


def test_root_writes_a_whole_file_into_the_directory_of_another_user(host: Host) -> None:
    (host.theirs / ".shardwright.left").touch()
    script = f"set -- .\n{with_library('apply.sh')}\nlabel() {{ :; }}\n"
    assert host.run(f"{script}put {host.theirs}/7000.conf nobody '' 0640", b"cG9ydCA3MDAwCg==") == (0, "")
    (written,) = host.theirs.iterdir()
    status = written.stat()
    assert (written.name, written.read_text()) == ("7000.conf", "port 7000\n")
    assert (status.st_uid, status.st_mode & 0o777) == (UID, 0o640)


# --- /tmp and /var/log -------------------------------------------------------------------------------------------------


def as_login(host: Host, script: str, stdin: str = "", *words: str) -> subprocess.CompletedProcess[str]:
    """Run a script without root, with `shared` in place of /tmp."""
    environ = {"PATH": f"{host.programs}:/usr/bin:/bin", "XDG_RUNTIME_DIR": str(host.base / "shared")}
    given = {"user": USER, "group": USER, "extra_groups": [], "cwd": "/", "env": environ, "timeout": 60}
    command = [host.programs / "sh", "-c", script, "sh", *words]
    return subprocess.run(command, input=stdin, capture_output=True, text=True, check=False, **given)


@pytest.fixture
def shared(host: Host) -> Path:
    (host.base / "shared").mkdir()
    (host.base / "shared").chmod(0o777)  # without the sticky bit, the kernel protects no link
    return host.base / "shared"


@pytest.mark.parametrize("planted", ["link", "pipe"])
def test_a_lock_file_of_a_stranger_is_not_opened(host: Host, shared: Path, planted: str) -> None:
    shutil.chown(host.private, USER)
    for name in ("shardwright-change.1.lock", "shardwright-deploy-cache.lock"):
        if planted == "link":
            their_link(shared / name, host.private)
        else:
            os.mkfifo(shared / name)
            give(shared / name).chmod(0o666)
    assert "belongs to another user" in as_login(host, bootstrap.CHANGE, "true\n#complete\n", "plain").stderr
    assert "belongs to another user" in as_login(host, _HOLD, "", "cache", "ann", "1", "5", "token").stdout
    assert host.private.read_text() == PRIVATE


def test_no_stranger_can_take_the_lock_of_a_cluster(host: Host, shared: Path) -> None:
    lock = shared / "shardwright-deploy-cache.lock"
    lock.touch()
    lock.chmod(0o644)  # as earlier releases have left it
    shutil.chown(lock, USER)
    assert as_login(host, _HOLD, "", "cache", "ann", "1", "5", "token").stdout == "lock\theld\n"
    taken = subprocess.run(["flock", "-n", lock, "true"], user=UID, group=GID, capture_output=True, check=False)
    assert b"Permission denied" in taken.stderr


def test_a_drill_takes_no_timer_from_the_directory_of_a_stranger(host: Host, shared: Path) -> None:
    directory = shared / "shardwright-drill-1-planted"
    directory.mkdir()
    give(directory).chmod(0o777)
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE, user=USER, start_new_session=True) as process:
        (directory / "timer").write_text(f"{process.pid}\n")
        done = as_login(host, f"SW_NAME=planted SW_VERB=\n{with_library('drill.sh')}\nsystemctl() {{ :; }}; disarm")
    assert (process.returncode, done.stderr) == (0, "")


def test_the_command_of_a_reboot_runs_with_the_flock_of_busybox_and_follows_no_link(host: Host) -> None:
    """That flock has no -w. Debian builds busybox without it, so a script stands in."""
    flock = host.programs / "flock"
    flock.unlink(missing_ok=True)
    flock.write_text(f'#!/bin/sh\ncase $1 in -[sxun]) exec {shutil.which("flock")} "$@" ;; esac\nexit 1\n')
    flock.chmod(0o755)
    state, log = host.base / "state", their_link(host.theirs / "log", host.private)
    script = f"state={state} log={log}\n{with_library('reboot.sh')}\n"
    assert host.run(f"{script}mkdir {state} && start_command {shlex.quote('echo patched')}") == (0, "")
    wait_for(lambda: "exit\t0" in host.run(f"{script}look")[1], "the command has ended")
    assert (host.run(f"{script}last_output"), host.private.read_text()) == ((0, "patched\n"), PRIVATE)
