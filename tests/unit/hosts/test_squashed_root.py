"""Data that root may not list, as on NFS with root_squash. A look that fails is not an empty directory.

Root gives up its right to ignore modes. `nobody` is the servers' user.
"""

from __future__ import annotations

import shlex
import shutil
import subprocess
from dataclasses import replace

import pytest
from tests.kit.loopback.host_changes import sh
from tests.kit.privileges import OBEYING_MODES, OTHER_USERS, skip_unless_root_may
from tests.unit.hosts.other_users import UID, Host, give, host, look, with_library

from shardwright.platforms.hosts.control.send_set import archive
from shardwright.platforms.hosts.state.parse import parse
from shardwright.platforms.hosts.state.unseen_parts import unseen_error
from shardwright.platforms.survey_script import DiskVerb, disk_command
from shardwright.server.disk_facts import parse_disk
from shardwright.spec.model import HostSpec

__all__ = ["host", "sh"]

pytestmark = [pytest.mark.root, skip_unless_root_may(OTHER_USERS)]

MARK = "shardwright c here 23090"
DENIED = "#!/bin/sh\necho 'su: Permission denied' >&2\nexit 1\n"


@pytest.fixture
def data(host: Host):
    """A data directory with the modes that a deploy gives it on NFS."""
    directory = host.theirs / "23090"
    directory.mkdir()
    for name, text in ((".shardwright-node", f"{MARK}\n"), ("dump.rdb", "REDIS0010")):
        (directory / name).write_text(text)
        give(directory / name).chmod(0o600)
    give(directory).chmod(0o711)
    host.theirs.chmod(0o711)
    return directory


def deny(host: Host, *programs: str) -> None:
    """Also puts the setpriv of util-linux in the place of that of busybox."""
    for name in ("setpriv", *programs):
        (host.programs / name).unlink(missing_ok=True)
    for name in programs:
        (host.programs / name).write_text(DENIED)
        (host.programs / name).chmod(0o755)


def as_squashed_root(host: Host, script: str) -> tuple[int, str]:
    (host.base / "inner").write_text(script)
    return host.run(f"cd / && {shlex.join([shutil.which('setpriv'), *OBEYING_MODES[1:]])} sh {host.base}/inner")


def state_of(host: Host, directory, user="nobody"):
    small = host.blueprint()
    blueprint = replace(small, instances=(replace(small.instances[0], data=str(directory)),))
    script = look(blueprint, "instances").replace("SW_USER=''", f"SW_USER={user}")
    return blueprint, parse(as_squashed_root(host, script)[1].splitlines())


@pytest.mark.parametrize("denied", ["su", "setpriv"])
def test_either_way_to_become_the_user_shows_the_data(host, data, denied):
    deny(host, denied)
    blueprint, state = state_of(host, data)
    assert state.data_of(blueprint.instances[0].name).mark == MARK
    assert state.silent == ()


def test_without_a_way_the_look_fails_with_the_words_of_su(host, data):
    deny(host, "su", "setpriv")
    error = unseen_error(HostSpec("here", "here", ()), *state_of(host, data))
    assert error.code == "look-failed"
    assert "su: Permission denied" in error.message


def test_data_is_seen_before_its_user_exists(host, data):
    blueprint, state = state_of(host, data, user="not-made-yet")
    assert state.data_of(blueprint.instances[0].name).held == ("dump.rdb",)
    assert state.silent == ()


def test_data_under_a_former_port_is_found(host, data):
    _, state = state_of(host, host.theirs / "23091")
    assert state.marked_data == ((str(data), MARK),)


def test_a_backup_is_stored_although_su_is_denied(host):
    deny(host, "su")
    sums = subprocess.check_output(["sha256sum", "private"], cwd=host.base, text=True)
    values = f"SW_NAME=set SW_KIB=1 SW_SUMS={shlex.quote(sums.strip())} SW_DIRECTORY={host.theirs}"
    script = f'export {values} SELF={shlex.quote(with_library("receive_set.sh"))}\nexec sh -c "$SELF"'
    assert host.run(script, b"".join(archive([host.private]))) == (0, "copied\n")
    assert (host.theirs / "set/private").stat().st_uid == UID


def test_a_directory_that_root_cannot_enter_is_not_taken_for_the_system_disk(host, data):
    data.chmod(0o700)
    mounts = ("1 0 8:1 / / rw - ext4 /dev/a rw", f"2 1 0:2 / {host.theirs} rw - virtiofs shared rw")
    (host.base / "mountinfo").write_text("\n".join(mounts))
    library = with_library("remove.sh").replace("/proc/self/mountinfo", f"{host.base}/mountinfo")
    _, output = as_squashed_root(host, f'refuse() {{ echo "$1"; }}\n{library}\nrequire_own_disks {data}')
    assert "data-dir-of-another" in output


def test_an_append_only_file_that_its_user_cannot_list_is_not_missing(host, data):
    (data / "dump.rdb").unlink()
    (data / "appendonlydir").mkdir(mode=0o700)  # root has copied it there
    command = shlex.join(disk_command(DiskVerb.LOOK, str(data), "valkey-server"))
    _, output = host.run(with_library("reason.sh") + f"\nas_account nobody {command}")
    assert parse_disk(output.splitlines(), str(data), sent=0, received=0) is None
    assert "Permission denied" in output
