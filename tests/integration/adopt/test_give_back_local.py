"""The way back of a takeover on this machine, after the server has changed. Judged by the old server, started again."""

from __future__ import annotations

import re
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import pytest
import redis
from tests.kit.engines.releases import release
from tests.kit.loopback.configured import Configured, at, configured, linked
from tests.kit.projects.environments import Environment, Result
from tests.kit.waiting import await_files, wait_for

pytestmark = [pytest.mark.engine, pytest.mark.timeout(600)]

CONSENTS = "take-over,restarts-without-replica"


@dataclass
class Taken:
    """One adopted server."""

    servers: Configured
    made: Environment
    port: int

    @property
    def config(self) -> Path:
        return self.servers.directory / f"{self.port}/conf"

    def deploy(self, consents: str = CONSENTS, *options: str) -> Result:
        return self.made.shardwright("deploy", ".", "--allow", consents, *options)

    def take_over(self, consents: str = CONSENTS) -> Result:
        done = self.deploy(consents)
        assert done.code == 0, done
        assert self.servers.processes[self.port].wait(30) == 0
        return done

    def our(self, pattern: str) -> Path:
        (path,) = (self.servers.directory / "base").rglob(pattern)
        return path

    def give_back(self, *user: str, password: str = "") -> tuple[int, str]:
        words = ["sh", self.our("*.give-back"), *user]
        done = subprocess.run(words, input=password, capture_output=True, text=True, timeout=200, check=False)
        return done.returncode, done.stdout + done.stderr

    def start_old(self) -> None:
        """From its file as it is now."""
        self.servers.processes[self.port] = subprocess.Popen([self.servers.binary, self.config])
        wait_for(self.is_loaded, "the old server answers")

    def is_loaded(self) -> bool:
        try:
            return at(self.port).ping()
        except redis.AuthenticationError:
            return True
        except redis.RedisError:
            return False


@contextmanager
def adopted(servers: Configured, *options: object, engine: str = "bundled") -> Iterator[Taken]:
    port = servers.ports[0]
    assert (done := servers.adopt(port, *options)).exit_code == 0, done.output
    text = re.sub(r"(?m)^engine:.*(\n +.*)*", f"engine: {engine}", servers.text)
    text = re.sub(r"(?m)^paths:.*(\n +.*)*", f"paths: {{base: {servers.directory / 'base'}}}", text)
    made = Environment(servers.home, text.replace("name: taken", f"name: taken-{port}"))
    try:
        yield Taken(servers, made, port)
    finally:
        made.run("remove", "--data", f"delete_data=taken-{port}")


@pytest.mark.long
def test_what_was_changed_at_runtime_survives_the_way_in_and_the_way_back(tmp_path: Path) -> None:
    with configured(tmp_path) as servers:
        port, former = servers.ports[:2]
        (tmp_path / "users.conf").write_text("user gone on >old ~* +get\n")
        servers.start(former)
        servers.start(
            port, f"replicaof 127.0.0.1 {former}", f"include {tmp_path}/user*.conf", "rename-command INCR ADD"
        )
        old = at(port)
        old.replicaof("NO", "ONE")
        old.config_set("appendonly", "yes")
        old.acl_deluser("gone")
        wait_for(lambda: not old.info()["aof_rewrite_in_progress"] and not old.info()["aof_rewrite_scheduled"])
        old.mset({"before": "1", "deleted": "1"})
        old.execute_command("ADD", "before")
        with adopted(servers) as taken:
            old.execute_command("ACL SETUSER late on >secret ~* +get")
            old.config_set("notify-keyspace-events", "Ex")
            for options in ((), ("--dry",)):
                refused = taken.deploy(CONSENTS, *options)
                said = " ".join(f"{refused.out} {refused.err}".split())
                assert (refused.code, "the user late" in said, "notify-keyspace-events" in said) == (4, True, True), (
                    said
                )
            assert not [*tmp_path.glob("base/*")]
            taken.take_over(f"{CONSENTS},locks-out-clients")

            ours = at(port)
            ours.set("after", "1")
            ours.delete("deleted")
            assert (again := taken.deploy()).changed_nothing, again
            ours.execute_command("ACL SETUSER new on >secret ~* +get")
            code, said = taken.give_back()
            assert code == 0, said
        taken.start_old()
        assert at(port).info("replication")["role"] == "master"
        assert at(port, username="new", password="secret").get("after") == "1"
        assert (at(port).mget("before", "deleted"), "gone" in at(port).acl_users()) == (["2", None], False)


@pytest.mark.parametrize(
    "earlier", ["", pytest.param("replicaof no one", marks=pytest.mark.long)], ids=["as-written", "amended-by-0.4.0"]
)
@pytest.mark.covers("the way back of a promoted server")
def test_a_promoted_server_does_not_copy_its_former_primary(tmp_path: Path, earlier: str) -> None:
    binary = release("redis", "7.0")
    with configured(tmp_path, binary) as servers:
        port, former = servers.ports[:2]
        servers.start(former, "bind 127.0.0.1 -::1")  # as Debian's file says
        servers.start(port, f"SLAVEOF 127.0.0.1 {former}")
        linked(at(port))
        at(port).replicaof("NO", "ONE")
        with adopted(servers, engine=f"{{product: redis, program: {binary}}}") as taken:
            original = taken.config.read_text()
            taken.take_over()
            if earlier:
                taken.config.write_text(f"{original}{earlier}\n")
            at(port).mset({f"key{n}": n for n in range(100)})
            code, said = taken.give_back()
        taken.start_old()
        wait_for(lambda: at(port).info()["uptime_in_seconds"] > 2, "it has had its turn to connect")
        assert (at(port).dbsize(), at(former).info()["sync_full"]) == (100, 1)
        assert (code, "100 keys" in said) == (0, True), said


@pytest.mark.long
def test_a_server_that_cannot_save_keeps_running(tmp_path: Path) -> None:
    with configured(tmp_path) as servers:
        port = servers.ports[0]
        (tmp_path / "aof.conf").write_text("appendonly yes\n")
        servers.start(port, f"include {tmp_path}/aof.conf")
        with adopted(servers) as taken:
            taken.take_over()
            ours = at(port)
            pid = ours.info()["process_id"]
            ours.set("key", "1")
            taken.our("*.manifest").unlink()
            code, said = taken.give_back()
            assert (code, "BGREWRITEAOF" in said, ours.info()["process_id"]) == (1, True, pid), said

            ours.config_set("appendonly", "no", "save", "")
            ours.set("key", "2")
            obstacle = Path(ours.config_get("dir")["dir"], "dump.rdb")
            obstacle.unlink(missing_ok=True)
            obstacle.mkdir()
            code, said = taken.give_back()
            assert (code, "was not stopped" in said, ours.info()["process_id"]) == (1, True, pid), said
            assert ours.config_get("shutdown-on-sigterm") == {"shutdown-on-sigterm": "default"}

            obstacle.rmdir()
            ours.set("key", "3")
            code, said = taken.give_back()
            assert code == 0, said
        taken.start_old()
        assert (at(port).get("key"), at(port).config_get("save")) == ("3", {"save": ""})


@pytest.mark.long
def test_a_server_without_persistence_keeps_its_keys_and_an_acl_file_gets_the_users(tmp_path: Path) -> None:
    with configured(tmp_path) as servers:
        port, password = servers.ports[0], "a-long-password-of-the-admin"
        (tmp_path / "users.acl").write_text(f"user default off\nuser admin on >{password} ~* &* +@all\n")
        (tmp_path / "password").write_text(password)
        (tmp_path / "password").chmod(0o600)
        servers.start(port, 'save ""', f"aclfile {tmp_path}/users.acl")
        admin = at(port, username="admin", password=password)
        admin.set("key", "1")
        with adopted(servers, "--user", "admin", "--password-file", tmp_path / "password") as taken:
            taken.take_over()
            admin.close()
            assert (admin.getset("key", "2"), [*(tmp_path / "base").rglob("dump.rdb")]) == ("1", [])
            admin.execute_command("ACL SETUSER new on >secret ~* +get")
            code, said = taken.give_back()
            assert (code, "give-back USER" in said) == (1, True), said
            code, said = taken.give_back("admin", password=f"{password}\n")
            assert code == 0, said
        taken.start_old()
        assert at(port, username="new", password="secret").get("key") == "2"


@pytest.mark.parametrize("stage", ["stopped", pytest.param("copied", marks=pytest.mark.long)])
@pytest.mark.covers("an interrupted takeover")
def test_a_second_run_after_a_kill_keeps_what_clients_did_meanwhile(tmp_path: Path, stage: str) -> None:
    with configured(tmp_path) as servers:
        port = servers.ports[0]
        servers.start(port)
        at(port).config_set("appendonly", "yes")
        at(port).mset({"kept": "1", "deleted": "1"})
        with adopted(servers) as taken:
            taken.take_over()
            control = taken.our("shardwright-service")
            subprocess.run([control, "stop", "all"], check=True)
            if stage == "stopped":  # the files as a kill before the end of the copy leaves them
                taken.our("*.taken-over").unlink()
                assert subprocess.run([control, "start", "all"], check=False).returncode == 78
            taken.start_old()
            at(port).set("meanwhile", "1")
            at(port).delete("deleted")
            if stage == "copied":  # from now on, both may have writes that the other lacks
                for run in (taken.deploy(), taken.made.shardwright("verify", ".")):
                    assert (run.code != 0, "was taken over" in run.out + run.err) == (True, True), run
            else:
                await_files(at(port))
                servers.stop(port)
                assert (done := taken.deploy()).code == 0, done
            assert at(port).mget("kept", "meanwhile", "deleted") == ["1", "1", None]
