"""Backups in restic and rclone, on a real S3 server. The programs themselves say what is stored."""

from __future__ import annotations

import json
import os
import re
import secrets
import select
import shutil
import signal
import socket
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from click.testing import Result
from tests.kit.backups.commands import PASSWORD, Site, backed_up, engine, program, run
from tests.kit.backups.s3 import s3_server
from tests.kit.hints.advice import advised
from tests.kit.loopback.clusters import lab
from tests.kit.projects.environments import SHARDWRIGHT
from tests.kit.waiting import wait_for

from shardwright.app.backup import second_copy
from shardwright.backups.control import remote_stores

pytestmark = [pytest.mark.engine, pytest.mark.independent]
KEYS = {f"k{n}": f"v{n}" for n in range(60)}
RESTORE = ("restore", "--into=running", "--allow=serves-partial-data", *engine())
BOTH = pytest.mark.parametrize("target", ["rclone", "restic"], indirect=True)
RCLONE_FIRST = pytest.mark.parametrize(
    "target", ["rclone", pytest.param("restic", marks=pytest.mark.long)], indirect=True
)


class Target:
    """A new bucket, for one of the programs."""

    def __init__(self, tool: str, url: str) -> None:
        bucket = f"bucket-{secrets.token_hex(4)}"
        self.tool, self.address = tool, f"vault:{bucket}/sets" if tool == "rclone" else f"s3:{url}/{bucket}"
        self.place = f"{tool}:{self.address}"
        program("rclone", "mkdir", f"vault:{bucket}")
        if tool == "restic":
            self.restic("init")

    def restic(self, *words: str | Path) -> bytes:
        return program("restic", "-r", self.address, *words)

    def names(self) -> set[str]:
        if self.tool == "rclone":
            files = program("rclone", "lsf", "-R", "--files-only", self.address).decode().split()
            return {file.partition("/")[0] for file in files if "/" in file}
        snapshots = json.loads(self.restic("snapshots", "--json"))
        return {one.get("tags", [Path(one["paths"][0]).name])[0] for one in snapshots}

    def put(self, folder: Path) -> None:
        """Copy a folder as version 0.2 did."""
        if self.tool == "rclone":
            program("rclone", "copy", folder, f"{self.address}/{folder.name}")
        else:
            self.restic("backup", folder)


@pytest.fixture(scope="module")
def url(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    with s3_server(tmp_path_factory.mktemp("s3")) as found:
        yield found


@pytest.fixture
def target(request: pytest.FixtureRequest, url: str) -> Target:
    return Target(request.param, url)


@pytest.fixture(scope="module")
def formed(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    directory = tmp_path_factory.mktemp("places")
    with lab(directory, 3, replicas=0, password=PASSWORD) as made:
        yield Site(made, directory, "places", replicas=0)


@pytest.fixture
def site(formed: Site, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Site]:
    """The cluster with its keys, and its cluster.yml in the working directory. No temporary file may stay."""
    monkeypatch.chdir(tmp_path)
    shutil.copy(formed.directory / "cluster.yml", tmp_path)
    formed.clients().mset_nonatomic(KEYS)
    with tempfile.TemporaryDirectory() as temporary:
        monkeypatch.setattr(tempfile, "tempdir", temporary)
        yield formed
        assert os.listdir(temporary) == []


def succeeds(*words: str) -> Result:
    done = run(*words)
    assert done.exit_code == 0, done.output
    return done


def back_up(place: str, *options: str) -> tuple[str, str]:
    """The name of the new set, and the warnings."""
    done = succeeds("backup", ".", "--to", place, *engine(), *options)
    return re.split("[/:]", done.stdout.strip())[-1], done.stderr


def dated(folder: Path, year: int) -> Path:
    """A copy of a set, as if it were of another year."""
    copy = Path(shutil.copytree(folder, folder.with_name(f"places-{year}0101T000000Z-0000")))
    manifest = json.loads((copy / "manifest.json").read_text())
    (copy / "manifest.json").write_text(json.dumps(manifest | {"name": copy.name, "made": f"{year}-01-01T00:00:00Z"}))
    return copy


@BOTH
@pytest.mark.covers("`backup` to restic and rclone")
def test_backups_are_kept_listed_checked_and_restored_there(site: Site, target: Target, tmp_path: Path) -> None:
    target.put(dated(backed_up(site, tmp_path / "local"), 2000))
    full, _ = back_up(target.place)
    site.clients().flushall()
    empty, warnings = back_up(target.place, "--keep", "1")
    assert target.names() == {full, empty}
    spared = advised("backup-keys-collapsed", warnings, "shardwright").split()[-1]
    rows = json.loads(succeeds("backup", "list", target.place, "--json").stdout)["backups"]
    assert {row["path"]: row["keys"] for row in rows} == {spared: 60, f"{target.place}/{empty}": 0}
    assert "good: 3 shards, 60 keys" in succeeds("backup", "check", spared, *engine()).stdout
    succeeds(*RESTORE, ".", "--from", spared)
    assert site.clients().mget_nonatomic([*KEYS]) == [value.encode() for value in KEYS.values()]
    if target.tool == "restic":
        target.restic("forget", "--keep-last", "1")
        assert target.names() - {"places.loaded.json"} == {empty}
    else:  # the keys are back, so only its check speaks for the first one
        newest, _ = back_up(target.place, "--keep", "1")
        assert target.names() == {full, newest}


@pytest.mark.long
@BOTH
def test_backups_of_another_deployment_stay_there_and_are_not_restored(site: Site, target: Target) -> None:
    folder = backed_up(site, Path("local"))
    foreign = [dated(folder, year) for year in (2000, 2999)]
    for copy in foreign:
        manifest = json.loads((copy / "manifest.json").read_text())
        manifest["deployment"]["servers"] = {"here:6379": "elsewhere:6379"}
        (copy / "manifest.json").write_text(json.dumps(manifest))
        target.put(copy)
    target.put(folder)
    own, _ = back_up(target.place, "--keep", "1")
    assert target.names() == {own, *(copy.name for copy in foreign)}
    site.clients().flushall()
    assert f"60 keys of {own}" in succeeds(*RESTORE, ".", "--from", target.place).stdout


@pytest.mark.long
@RCLONE_FIRST
def test_a_schedule_is_watched_there_and_a_torn_backup_fails_its_drill(site: Site, target: Target) -> None:
    with Path("cluster.yml").open("a") as spec:
        spec.write(f"backup: {{to: '{target.place}', keep: 2}}\n")
    folder = backed_up(site, Path("local"))
    good, torn, interrupted = (dated(folder, year) for year in (2000, 2001, 2002))
    (torn / "shard-2.rdb").write_bytes(b"REDIS")
    (interrupted / "manifest.json").unlink()
    for one in (good, torn, interrupted):
        target.put(one)
    assert torn.name in succeeds(*RESTORE, ".", "--from", target.place, "--allow", "overwrites-keys", "--dry").stderr
    drilled = run("backup", "drill", ".", *engine())
    assert (drilled.exit_code, "[backup-torn]" in drilled.stdout) == (1, True), drilled.output
    assert f"60 keys of {good.name}" in drilled.stdout
    verified = run("verify", ".").stdout
    assert ("[backup-too-old]" in verified, "[backup-drill-failed]" in verified) == (True, True), verified
    assert "[backup-newest]" in run("backup", "delete", f"{target.place}/{good.name}").stderr
    name = succeeds("backup", ".", *engine()).stdout.strip().rpartition("/")[2]
    assert target.names() - {"places.drill.json", "places.loaded.json"} == {good.name, torn.name, name}
    assert f"a restore of {name}" in run("verify", ".").stdout
    succeeds("backup", "delete", f"{target.place}/{good.name}")
    assert target.names() - {"places.drill.json", "places.loaded.json"} == {torn.name, name}
    succeeds("backup", "schedule", ".", "--out", "units")
    assert "RequiresMountsFor" not in Path("units/shardwright-backup-places.service").read_text()


@pytest.mark.long
@BOTH
def test_copies_stay_unless_their_number_is_given(site: Site, target: Target, tmp_path: Path) -> None:
    sets = tmp_path / "sets [1]"
    options = ("--copy-to", target.place, "--keep", "1")
    names = {back_up(str(sets), *options)[0] for _ in range(2)}
    assert target.names() == names
    for other in ("p", "places", "notes", "places-2"):
        (sets / other).touch()
    folder = backed_up(site, sets, *options, "--keep-copies", "1")
    assert target.names() == {folder.name}
    if target.tool == "restic":
        target.restic("restore", "latest", "--target", "back")
    else:
        program("rclone", "copy", target.address, "back")
    (copy,) = Path("back").rglob(folder.name)
    assert os.listdir(copy.parent) == [folder.name]
    program("diff", "-r", folder, copy)


@pytest.mark.long
@BOTH
@pytest.mark.usefixtures("site")
def test_copies_of_a_host_are_read_here(target: Target) -> None:
    names = [back_up("sets", "--copy-to", target.place, "--via", "here")[0] for _ in range(2)]
    assert target.names() == {*names}
    assert "60 keys" in succeeds("backup", "check", f"{target.place}/{names[0]}", *engine()).stdout
    if target.tool == "restic":
        target.restic("forget", "--keep-last", "1")
        assert target.names() - {"places.loaded.json"} == {names[1]}


@pytest.mark.usefixtures("site", "url")
def test_a_wrong_place_is_found_first_and_its_secret_is_not_shown() -> None:
    done = run("backup", ".", "--to", "rclone:typo,secret_access_key=hunter2:sets", "--dry")
    assert (done.exit_code, "[backups-unreadable]" in done.stderr) == (3, True), done.output
    assert ("typo" in done.output, "hunter2" in done.output) == (True, False), done.output


@pytest.mark.parametrize(
    "place",
    ['rclone::webdav,url="http://{server}",bearer_token=Can4ry-7:x', "restic:rest:http://me:Can4ry-7/b@{server}/"],
)
@pytest.mark.usefixtures("site", "url")
def test_a_secret_that_the_program_quotes_is_in_no_output_or_report(place: str, monkeypatch) -> None:
    monkeypatch.setenv("RCLONE_LOW_LEVEL_RETRIES", "1")
    with socket.socket() as down:
        down.bind(("127.0.0.1", 0))
        server = "{}:{}".format(*down.getsockname())
        done = run("restore", ".", *engine(), "--from", place.format(server=server))
    assert (done.exit_code, "[backups-unreadable]" in done.stderr) == (3, True), done.output
    assert "***" in done.stderr.partition(" failed: ")[2]
    assert "backups-unreadable" in Path("reports/ledger.jsonl").read_text()
    assert "Can4ry" not in done.output + "".join(path.read_text() for path in Path("reports").iterdir())


@contextmanager
def holding_lock(target: Target, *words: str) -> Iterator[subprocess.Popen[bytes]]:
    """A restic that has locked the repository, and is frozen. It is killed in the end."""

    def has_lock() -> bool:
        process.send_signal(signal.SIGCONT)
        select.select([], [], [], 0.02)  # lets it run for a moment
        process.send_signal(signal.SIGSTOP)
        return bool(program("rclone", "lsf", f"vault:{target.address.rpartition('/')[2]}/locks"))

    line = ["restic", "-r", target.address, *words]
    with subprocess.Popen(line, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL) as process:
        try:
            wait_for(has_lock, limit=120)
            yield process
        finally:
            process.kill()


@pytest.mark.long
@pytest.mark.parametrize("target", ["restic"], indirect=True)
@pytest.mark.usefixtures("site")
def test_a_backup_waits_for_a_running_restic_and_not_for_a_killed_one(target: Target, monkeypatch) -> None:
    back_up(target.place)
    with holding_lock(target, "backup", "--stdin"):
        pass
    newest, _ = back_up(target.place, "--keep", "1")
    assert target.names() == {newest}

    through_host = ("--to", "sets", "--copy-to", target.place, "--via", "here")
    with holding_lock(target, "check") as other:  # like prune, it admits nobody else
        with monkeypatch.context() as patch:
            patch.setattr(remote_stores, "LOCK_SECONDS", 0)
            patch.setattr(second_copy, "LOCK_SECONDS", 0)
            for options in (("--to", target.place), through_host):
                done = run("backup", ".", *options, *engine())
                assert (done.exit_code, "[backup-repository-locked]" in done.stderr) == (3, True), done.output
        words = [SHARDWRIGHT, "backup", ".", "--to", target.place, *engine()]
        variables = {**os.environ, "SHARDWRIGHT_PASSWORD": PASSWORD}
        with subprocess.Popen(words, env=variables, stderr=subprocess.PIPE, text=True) as ours:
            assert any("wait for restic's lock" in line for line in ours.stderr)
            other.send_signal(signal.SIGCONT)
            rest = ours.stderr.read()
        assert (ours.returncode, other.wait(60)) == (0, 0), rest
    with holding_lock(target, "check"):
        pass
    succeeds("backup", ".", *through_host, *engine())
    assert len(target.names()) == 3


@pytest.mark.usefixtures("site")
def test_a_directory_that_can_only_be_written_takes_backups() -> None:
    Path("drop").mkdir(mode=0o300)
    as_user = ("setpriv", "--bounding-set=-dac_override,-dac_read_search") if os.geteuid() == 0 else ()
    words = (*as_user, SHARDWRIGHT, "backup", ".", "--to", "drop", *engine())
    environment = {**os.environ, "SHARDWRIGHT_PASSWORD": PASSWORD}
    for options in ((), ("--keep", "1")):
        done = subprocess.run([*words, *options], env=environment, capture_output=True, text=True, check=False)
        assert (done.returncode, "no old backup was deleted" in done.stderr) == (0, bool(options)), done.stderr
    Path("drop").chmod(0o700)
    assert len([*Path("drop").glob("*/manifest.json")]) == 2
