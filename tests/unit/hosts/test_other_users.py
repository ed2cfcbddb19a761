"""Scripts that run as root follow no link of another user, and run no program of theirs as root.

`nobody` is the other user. Their links lead to files of root in the test's own directory.
"""

from __future__ import annotations

import base64
import shlex
import shutil
import socket
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path

import pytest
from tests.kit.loopback.host_changes import carried_out, change, sh
from tests.kit.privileges import OTHER_PROCESSES, OTHER_USERS, needs_root, skip_unless_root_may
from tests.unit.hosts.host_look import blueprint as small_blueprint
from tests.unit.hosts.other_users import GID, PRIVATE, UID, Host, give, host, look, their_link, with_library

from shardwright.platforms.hosts.blueprint.model import Blueprint, Directory, ProgramSource
from shardwright.platforms.hosts.changes.actions import Remove
from shardwright.platforms.hosts.changes.restarts import last_line_script
from shardwright.platforms.hosts.control.send_set import archive
from shardwright.platforms.hosts.state.host_questions import script_text
from shardwright.platforms.hosts.state.model import ProcessState
from shardwright.platforms.hosts.state.parse import parse
from shardwright.platforms.hosts.takeover import script as takeover

__all__ = ["host", "sh"]

pytestmark = [pytest.mark.root, skip_unless_root_may(OTHER_USERS)]

CONFIG = "port 23090\n"
ROLE = "replicaof 127.0.0.1 23091\n"
ADDED = f"# Added by shardwright, from the running server\n{ROLE}"
SERVER = r"""
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>
int main(int count, char **words) {
    gid_t groups[99];
    int roots = 0;
    if (count < 2) return getchar();
    for (int n = getgroups(99, groups); n > 0; n--) roots += groups[n - 1] == 0;
    printf("uid=%d gid=%d root_groups=%d variable=%d\n", geteuid(), getegid(), roots, getenv("OF_ROOT") != NULL);
    return 0;
}
"""
"""A stand-in that waits for its input to end. Its version says who has asked for it."""


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Path:
    if not shutil.which("cc"):
        pytest.skip("no cc here: Debian package gcc")
    program = tmp_path_factory.mktemp("stand-in") / "redis-server"
    subprocess.run(["cc", "-std=gnu23", "-x", "c", "-o", program, "-"], input=SERVER, text=True, check=True)
    return program


# --- programs ----------------------------------------------------------------------------------------------------------


@contextmanager
def holding_a_port(program: str, directory: Path, uid: int, gid: int) -> Iterator[tuple[int, int]]:
    """The process ID and the port."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        port = listener.getsockname()[1]
        ids = {"user": uid, "group": gid, "extra_groups": []}
        process = subprocess.Popen([program], stdin=subprocess.PIPE, cwd=directory, pass_fds=[listener.fileno()], **ids)
    with process:
        yield process.pid, port


def inspect(host: Host, server: Path, uid: int = UID, gid: int = GID, directory: Path | None = None) -> ProcessState:
    program = shutil.copy(server, host.theirs)
    give(Path(program))
    with holding_a_port(program, directory or host.theirs, uid, gid) as (pid, port):
        _, output = host.run(look(small_blueprint(host.base, port), "listeners processes"))
    state = parse(output.splitlines())
    assert state.drill == ""
    return state.process(pid)


@pytest.mark.parametrize("uid", [UID, 0], ids=["their process", "a process of root"])
@needs_root(OTHER_PROCESSES)
def test_the_program_of_another_user_runs_as_that_user(host: Host, server: Path, uid: int) -> None:
    (host.theirs / ".shardwright-node").write_text("shardwright other h1 7000\n")
    process = inspect(host, server, uid)
    assert process.version == f"uid={UID} gid={GID} root_groups=0 variable=0"
    assert process.mark == "shardwright other h1 7000"


@needs_root(OTHER_PROCESSES)
def test_a_program_does_not_run_if_root_cannot_become_its_user(host: Host, server: Path) -> None:
    (host.programs / "setpriv").unlink(missing_ok=True)
    (host.programs / "setpriv").symlink_to(shutil.which("false"))
    assert inspect(host, server, 54321, 54321).version == ""
    assert inspect(host, server).version.startswith(f"uid={UID} gid={GID} ")


@pytest.mark.parametrize("uid", [UID, 0], ids=["their process", "a process of root"])
@needs_root(OTHER_PROCESSES)
def test_the_mark_of_a_process_is_not_a_file_of_root(host: Host, server: Path, uid: int) -> None:
    their_link(host.theirs / ".shardwright-node", host.private)
    assert inspect(host, server, uid).mark == ""


@needs_root(OTHER_PROCESSES)
def test_the_name_of_a_directory_adds_no_fact(host: Host, server: Path) -> None:
    directory = host.theirs / "a\ndrill\tb"
    directory.mkdir()
    assert inspect(host, server, directory=directory).directory == f"{host.theirs}/a?drill?b"


def test_an_engine_program_that_another_user_can_replace_does_not_run_as_root(host: Host, server: Path) -> None:
    small = host.blueprint()
    engine = replace(small.engine, source=ProgramSource(), server=shutil.copy(server, host.theirs))
    script = look(replace(small, engine=engine), "engine").replace("SW_USER=''", "SW_USER=nobody")
    assert parse(host.run(script)[1].splitlines()).engine == f"uid={UID} gid={GID} root_groups=0 variable=0"


# --- reading -----------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("owner", ["root", "nobody"])
def test_an_inspection_follows_links_of_a_user_only_to_their_own_files(host: Host, owner: str) -> None:
    shutil.chown(host.private, owner)
    for name in (".shardwright-node", ".shardwright-running", "dump.rdb", "pid", "started"):
        their_link(host.theirs / name, host.private)
    _, output = host.run(look(host.blueprint(), "instances"))
    facts = {line.split()[0] for line in output.splitlines() if "may read this" in line}
    assert facts == (set() if owner == "root" else {"mark", "token", "saved-data", "written", "pidfile", "started"})


@pytest.mark.parametrize("reader", ["logs", "follow", "last line", "failed start"])
def test_a_log_is_not_a_file_of_root(host: Host, reader: str) -> None:
    log = host.theirs / "23090.log"
    scripts = {
        "logs": f"{with_library('logs.sh')}\nlast_lines +0000 {host.theirs}/{{port}}.log 10 0 23090",
        "follow": f"{with_library('logs.sh')}\nsleep() {{ exit; }}; new_lines direct {host.theirs}/{{port}}.log 23090:0:0",
        "last line": last_line_script(host.blueprint().instances[0]),
        "failed start": with_library("reason.sh")
        + f"{with_library('services.sh')}\nstart_direct false {host.theirs}/%.log /% 23090",
    }
    log.write_text("a line of the server\n")
    assert "a line of the server" in host.run(scripts[reader])[1]
    log.unlink()
    their_link(log, host.private)
    assert PRIVATE.strip() not in host.run(scripts[reader])[1]


def test_a_file_that_becomes_a_link_after_the_check_is_not_read(host: Host) -> None:
    log = host.theirs / "log"
    log.touch()
    swap = f'resolve_path() {{ resolved=$1 && ln -sf {host.private} "$1"; }}'
    assert host.run(f"{script_text('other_users.sh')}\n{swap}\nwith_file {log} cat") == (1, "")


def test_a_hard_link_to_a_file_of_root_is_not_read_where_all_users_can_make_one(host: Host) -> None:
    (host.base / "setting").write_text("0\n")
    library = script_text("other_users.sh").replace("/proc/sys/fs/protected_hardlinks", f"{host.base}/setting")
    (host.theirs / "linked").hardlink_to(host.private)
    (host.theirs / "plain").write_text("plain")
    assert host.run(f"{library}\ncd {host.theirs}; with_file linked cat; with_file plain cat") == (0, "plain")


# --- writing and deleting ----------------------------------------------------------------------------------------------


@pytest.mark.parametrize("below", ["", "/7000"])
def test_no_directory_is_made_or_given_away_through_their_link(host: Host, blueprint: Blueprint, below: str) -> None:
    roots = host.base / "roots"
    roots.mkdir(0o700)
    link = their_link(host.theirs / "data", roots)
    wanted = [change(Directory(f"{link}{below}", "nobody", "", "0750"))]
    failure = carried_out(host.programs, wanted, blueprint).failure
    assert (roots.stat().st_uid, roots.stat().st_mode & 0o777, [*roots.iterdir()]) == (0, 0o700, [])
    assert failure.code == "path-in-the-way"

    subprocess.run(shlex.split(failure.hint.rpartition(": ")[2]), check=True)
    assert carried_out(host.programs, wanted, blueprint).failure is None
    assert Path(f"{roots}{below}").stat().st_uid == UID


def test_a_link_that_only_root_can_replace_is_followed(host: Host, blueprint: Blueprint) -> None:
    (host.base / "disk").mkdir()
    link = their_link(host.base / "data", Path("bin/../disk"))
    wanted = [change(Directory(f"{link}/cache/7000", "nobody", "", "0700"))]
    assert carried_out(host.programs, wanted, blueprint).failure is None
    assert (host.base / "disk/cache/7000").stat().st_uid == UID


def test_a_removal_deletes_nothing_through_their_links(host: Host, blueprint: Blueprint) -> None:
    roots, data = host.base / "roots", host.theirs / "7000"
    for directory in (roots, data, data / "appendonlydir", data / ".copy of root"):
        directory.mkdir()
        (directory / "7000.log").touch()
        (directory / ".shardwright-node").write_text("mark\n")
    their_link(give(data) / "link", roots)
    link = their_link(host.theirs / "link", roots)
    for words in (("drop_logs", f"{link}/7000.log"), ("drop_data", "mark", f"{link}/.")):
        assert carried_out(host.programs, [change(Remove(words))], blueprint).failure is not None
    assert carried_out(host.programs, [change(Remove(("drop_data", "mark", str(data))))], blueprint).failure is None
    assert (data.exists(), len([*roots.iterdir()])) == (False, 2)


def test_no_backup_goes_through_their_link(host: Host) -> None:
    roots = host.base / "roots"
    roots.mkdir()
    sums = subprocess.check_output(["sha256sum", "private"], cwd=host.base, text=True)
    values = f"SW_NAME=set SW_KIB=1 SW_SUMS={shlex.quote(sums.strip())} SW_MOUNT= SW_KEEP= SW_PROGRAM="
    for directory, sets in ((their_link(host.theirs / "backups", roots), []), (roots, ["set"])):
        script = f"{values} SW_DIRECTORY={directory}\n{with_library('receive_set.sh')}"
        _, output = host.run(script, b"".join(archive([host.private])))
        assert [path.name for path in roots.iterdir()] == sets, output


def test_a_backup_is_stored_as_the_owner_of_its_directory(host: Host) -> None:
    sums = subprocess.check_output(["sha256sum", "private"], cwd=host.base, text=True)
    values = f"SW_NAME=set SW_KIB=1 SW_SUMS={shlex.quote(sums.strip())} SW_KEEP=1 SW_CLUSTER=cache"
    library = shlex.quote(with_library("receive_set.sh"))
    script = f'export {values} SW_DIRECTORY={host.theirs} SELF={library}\nexec sh -c "$SELF"'
    assert host.run(script, b"".join(archive([host.private]))) == (0, "copied\n")
    assert (host.theirs / "set/private").stat().st_uid == UID


# --- the way back of a takeover ----------------------------------------------------------------------------------------


def give_back(host: Host, config: Path, user: str = "nobody") -> tuple[int, str]:
    """Give a removed replica back to an old server in `theirs`. If `23090.taken-over` stays, nothing was given back."""
    data = host.base / "data/1"
    data.mkdir(parents=True, exist_ok=True)
    (data / "started.conf").write_text(ROLE)
    (data / "dump.rdb").write_text("ours")
    small = small_blueprint(host.base, 23090)
    instance = replace(small.instances[0], config=f"{host.base}/23090.conf", log=f"{host.base}/23090.log")
    facts = f"old_user={user} old_dir={host.theirs} old_config={config}"
    facts += " old_unit= old_enabled= old_rdb=dump.rdb old_aof_dir= old_aof= old_nodes= old_primary="
    for ending, text in (("taken-over", ""), ("old-server", facts)):
        (host.base / f"23090.{ending}").write_text(text)
    _, words = takeover.call(small, instance, facts)
    return host.run(base64.b64decode(words[2]).decode())


@pytest.mark.parametrize("shape", ["their link", "their link to its directory", "no configuration", "another port"])
def test_the_way_back_writes_to_no_other_file_of_root(host: Host, shape: str) -> None:
    target = host.base / "other.conf"
    text = {"no configuration": "name=value\n", "another port": "port 23091\n"}.get(shape, CONFIG)
    target.write_text(text)
    target.chmod(0o644)
    config = {
        "their link": their_link(host.theirs / "redis.conf", target),
        "their link to its directory": their_link(host.theirs / "etc", host.base) / target.name,
    }.get(shape, target)
    code, output = give_back(host, config)
    assert target.read_text() == text
    assert (code, ROLE.strip() in output, (host.base / "23090.taken-over").exists()) == (1, True, True), output

    target.write_text(text + ROLE)  # as the message says
    code, output = give_back(host, config)
    assert (code, target.read_text()) == (0, text + ROLE), output


@pytest.mark.parametrize("shape", ["theirs", "their link", "root's", "root's in their directory", "root's link"])
def test_the_way_back_gives_the_old_configuration_its_role(host: Host, shape: str) -> None:
    config = target = (host.theirs if shape == "root's in their directory" else host.base) / "redis.conf"
    target.write_text(CONFIG)
    target.chmod(0o644)
    if shape.endswith("link"):
        config = host.theirs / "link.conf"
        config.symlink_to(target)
    if shape.startswith("their"):
        give(target)
        give(config)
    before = target.stat()
    code, output = give_back(host, config)
    assert (code, target.read_text()) == (0, CONFIG + ADDED), output
    assert (target.stat().st_uid, target.stat().st_mode) == (before.st_uid, before.st_mode)


@pytest.mark.parametrize("place", ["as the configuration", "included"])
def test_the_way_back_reads_no_private_file_of_root(host: Host, place: str) -> None:
    config = host.theirs / "redis.conf"
    config.write_text(f"include {host.private}\n")
    code, output = give_back(host, host.private if place == "as the configuration" else give(config))
    assert (code, "can't read" in output, host.private.read_text()) == (1, True, PRIVATE), output


def test_a_server_of_root_in_their_directory_gets_no_file_through_their_links(host: Host) -> None:
    config = host.base / "redis.conf"
    config.write_text(CONFIG)
    for name in ("dump.rdb", "dump.rdb.new"):
        their_link(host.theirs / name, host.private)
    code, output = give_back(host, config, "root")
    snapshot = host.theirs / "dump.rdb"
    assert (code, host.private.read_text()) == (0, PRIVATE), output
    assert (snapshot.read_text(), snapshot.lstat().st_uid) == ("ours", UID)


@pytest.mark.parametrize("link", ["a snapshot", "the directory of the append-only file", "a name in the manifest"])
def test_a_takeover_from_a_server_of_root_copies_no_other_file_of_root(host: Host, link: str) -> None:
    roots, ours = host.base / "roots", host.base / "ours"
    for directory in (roots, ours):
        directory.mkdir()
    (roots / "a.manifest").write_text("file a.1 seq 1 type b\n")
    (roots / "a.1").write_text(PRIVATE)
    (host.theirs / "a.manifest").write_text("file ../private seq 1 type b\n")
    call = {
        "a snapshot": f"copy_file root {their_link(host.theirs / 'dump.rdb', host.private)} root {ours}/dump.rdb",
        "a name in the manifest": f"copy_aof root {host.theirs} a root {ours} b",
    }.get(link, f"copy_aof root {their_link(host.theirs / 'aofs', roots)} a root {ours} b")
    code, output = host.run(f"{with_library('old_server.sh')}\n{call}")
    assert (code, [*ours.iterdir()]) == (1, []), output
