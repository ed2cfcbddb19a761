"""After a deploy that was a mistake, or that was killed half-way, the last good `cluster.yml` brings everything back.

Everything: the files on the hosts, the ports that listen, each server's settings and users, and the keys.
"""

from __future__ import annotations

import re
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
import redis
from tests.kit.lab import Lab
from tests.kit.ports import block
from tests.kit.processes import kill_working_in, working_in
from tests.kit.projects import ways_back
from tests.kit.projects.edits import provide, run_in_process
from tests.kit.projects.environments import Environment, Result
from tests.kit.projects.ways_back import PASSWORDS, Fields, Way
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.long, pytest.mark.timeout(1200)]

KEYS = {f"key-{n}": str(n) for n in range(50)}
ALLOWED = ("--data", "allow=shortens-durability,disconnects-clients,locks-out-clients,switches-to-valkey")
FILES = r"""find {places} \( -path '*/data/*/*/*' -o -path '/var/lib/*/*/*/*' -o -name '*.log' -o -name '*.nodes.conf' \
    -o -name key-counts.json -o -name '*.named' -o -name server.pid -o -name life -o -name config.sha256 \) -prune -o \
    -printf '%p %y %m %u %g %l\n' -type f -exec sha256sum {{}} + 2>/dev/null"""
"""Leaves out what a running server keeps changing, the record of keys, and the directives that earlier files had."""


class Deployment(Environment):
    """Servers that hold keys, and what others can see of them."""

    def __init__(self, directory: Path, base: Fields, first_port: int) -> None:
        super().__init__(directory, "")
        self.base, self.first_port = base, first_port
        self.good: Fields = {}
        for name, password in PASSWORDS.items():
            (directory / f"{name}.password").touch(0o600)
            (directory / f"{name}.password").write_text(password)

    def environ(self) -> dict[str, str]:
        return super().environ() | {f"PASSWORD_{name}": password for name, password in PASSWORDS.items()}

    def edit(self, step: Fields) -> None:
        text = ways_back.text(self.base, self.good, step, first_port=self.first_port)
        self.write(text.replace("HERE", str(self.directory)))

    def deploy(self, step: Fields) -> Result:
        self.edit(step)
        done = run_in_process(self.directory, "deploy", ".", *ALLOWED)
        return Result(done.exit_code, done.stdout, done.stderr)

    def kill_half_way(self, step: Fields) -> None:
        """Kill a deploy once the hosts have their files: at the first step on the servers, or at its end."""
        self.edit(step)
        hosts = "|".join(host["name"] for host in ways_back.document(self.base, self.good, step)["hosts"])
        # The lines of the steps on hosts begin with the names of these hosts.
        on_servers = re.compile(rf"\[ *[\d.]+ s\] (?!({hosts})[:,] )[a-z[]")
        with self.start_shardwright("deploy", ".", *ALLOWED) as run:
            assert run.stderr is not None
            phases = (line for line in run.stderr if on_servers.match(line))
            next(line for line in phases if "password" not in line)
            run.kill()

    def servers(self) -> list[redis.Redis]:
        return [
            redis.Redis(host["address"], self.first_port + n, password=PASSWORDS["A"], decode_responses=True)
            for host in ways_back.document(self.base, self.good)["hosts"]
            for n in range(host["instances"])
        ]

    def client(self) -> redis.Redis | redis.RedisCluster:
        if "mode" in self.base:
            return next(server for server in self.servers() if server.role()[0] == "master")
        address = self.base["hosts"][0]["address"]
        return redis.RedisCluster(address, self.first_port, password=PASSWORDS["A"], decode_responses=True)

    def begin(self, good: Fields) -> None:
        self.good = good
        first = self.deploy({})
        assert first.code == 0, str(first)
        with self.client() as client:
            for key, value in KEYS.items():
                client.set(key, value)

    def picture(self) -> set[str]:
        seen = set(self.hosts_say())
        for number, server in enumerate(self.servers()):
            settings = server.config_get("*").items()
            seen |= {f"{number} {name} {value}" for name, value in settings if name not in ("replicaof", "slaveof")}
            seen |= {f"{number} {user}" for user in server.acl_list()}
            seen |= {f"{number} knows {len(server.cluster('nodes'))}"} if "mode" not in self.base else set()
        for number in range(3 if "mode" in self.base else 0):
            sentinel = redis.Redis(port=self.first_port + 20_000 + number, password=PASSWORDS["A"])
            kept = ("quorum", "down-after-milliseconds", "failover-timeout", "parallel-syncs", "num-other-sentinels")
            seen |= {f"{number} {name} {k} {one[k]}" for name, one in sentinel.sentinel_masters().items() for k in kept}
        with self.client() as client:
            return seen | {f"{key} {client.get(key)!r}" for key in KEYS}

    def pids(self) -> list[int]:
        return [server.info("server")["process_id"] for server in self.servers()]

    def hosts_say(self) -> Iterator[str]:
        """The files and the listening ports."""
        files = FILES.format(places=self.directory / "base")
        yield from subprocess.getoutput(files).splitlines()
        ours = {f"pid={pid}," for pid in working_in(self.directory)}
        listening = subprocess.getoutput("ss -Hltnp").splitlines()
        yield from (line.split()[3] for line in listening if any(pid in line for pid in ours))

    def end(self) -> None:
        kill_working_in(self.directory)
        wait_for(lambda: not working_in(self.directory))


def go_and_return(deployment: Deployment, way: Way) -> None:
    before, pids = deployment.picture(), deployment.pids()

    def differences() -> list[str]:
        found = (f"{'-' if line in before else '+'} {line}" for line in before ^ deployment.picture())
        return sorted(line for line in found if not (way.stays and re.search(way.stays, line)))

    for step in way.steps:
        done = deployment.deploy(step)
        assert (done.code != 0 and f"[{way.refused}]" in done.err) if way.refused else done.code == 0, str(done)
        assert way.refused != "ports-moved" or done.code == 4, str(done)
        assert not way.refused or (differences(), deployment.pids()) == ([], pids), str(done)
    if way.final:
        before = deployment.picture()
        assert f"[{way.final}]" in (done := deployment.deploy({})).err, str(done)
        assert (differences(), {f"{key} {value!r}" for key, value in KEYS.items()} - before) == ([], set())
        return
    done = come_back(deployment, way.says)
    assert not (found := differences()), "\n".join(found)
    if not way.refused:
        deployment.kill_half_way(way.steps[0])
        come_back(deployment, "")
        assert not (found := differences()), "\n".join(["after the killed deploy:", *found])
    if not way.refused or way.stays:
        done = deployment.deploy({})
    assert done.changed_nothing, str(done)


def come_back(deployment: Deployment, says: str) -> Result:
    """Deploy the good file, and do what is left to do."""
    done = deployment.deploy({})
    assert says in done.out + done.err, str(done)
    if unnamed := re.search(
        r"stop them \((.* stop ([\d ]+))\), and delete their files \(<port>\.\*\) in (\S+),", done.out
    ):
        command, ports, place = unnamed.groups()
        subprocess.run(f"{command}; for port in {ports}; do rm {place}/$port.*; done", shell=True, check=True)
        wait_for(lambda: deployment.deploy({}).code == 0, limit=300)  # Sentinels take a while to miss the others
        done = deployment.deploy({})
    assert done.code == 0, str(done)
    return done


class Here:
    """One deployment on this machine at a time. The next test takes it over if it is back at the same good file."""

    def __init__(self, directories: pytest.TempPathFactory, first_port: int) -> None:
        self.directories, self.first_port = directories, first_port
        self.deployment: Deployment | None = None
        self.back_at: tuple[Fields, Fields] | None = None

    def try_way(self, base: Fields, way: Way) -> None:
        if self.deployment is None or self.back_at != (base, way.good):
            self.end()
            named = base | {"name": f"back-{self.first_port}"}  # each process has a lock of its own
            self.deployment = Deployment(self.directories.mktemp("here"), named, self.first_port)
            (self.deployment.directory / "inventory.py").unlink()  # only the hosts of the lab go through pyinfra
            provide(self.deployment.directory)
            self.deployment.begin(way.good)
        self.back_at = None
        go_and_return(self.deployment, way)
        self.back_at = None if way.says else (base, way.good)

    def end(self) -> None:
        if self.deployment is not None:
            self.deployment.end()


@pytest.fixture(scope="module")
def here(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Here]:
    with block(20) as ports:
        made = Here(tmp_path_factory, ports[0])
        yield made
        made.end()


@pytest.mark.engine
@pytest.mark.parametrize("name", ways_back.OF_A_CLUSTER)
def test_the_way_back_of_a_cluster(here: Here, name: str) -> None:
    here.try_way(ways_back.HERE, ways_back.OF_A_CLUSTER[name])


@pytest.mark.engine
@pytest.mark.parametrize("name", ways_back.OF_SENTINELS)
def test_the_way_back_with_sentinels(here: Here, name: str) -> None:
    here.try_way(ways_back.WITH_SENTINELS, ways_back.OF_SENTINELS[name])


class OnHosts(Deployment):
    """A deployment on three hosts of the lab."""

    def __init__(self, directory: Path, lab: Lab) -> None:
        self.hosts = lab.fresh(3)
        one = self.hosts[0]
        fields: dict[str, object] = {f"hosts.{n}.address": host.address for n, host in enumerate(self.hosts)}
        fields["ssh"] = {"user": one.ssh_user, "key": str(one.ssh_key), "known_hosts": str(one.known_hosts)}
        super().__init__(directory, ways_back.document(ways_back.THREE_HOSTS, fields), 7000)

    def deploy(self, step: Fields) -> Result:
        self.edit(step)
        return self.run("cluster", *ALLOWED, timeout=600)

    def hosts_say(self) -> Iterator[str]:
        # The lock of changes names the last process that held it.
        ours = "-name '*shardwright*' ! -name shardwright-change.0.lock"
        places = f"$(find /etc /opt /var/lib /var/log /run -maxdepth 4 {ours} -prune) /mnt"
        script = f"{FILES.format(places=places)}; cat /etc/fstab /etc/passwd; ss -Hltn | awk '{{ print $4 }}'"
        for host in self.hosts:
            yield from (f"{host.name} {line}" for line in host.exec(["sh", "-c", script]).stdout.splitlines())


@pytest.fixture(scope="module")
def on_hosts(lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> Deployment:
    deployment = OnHosts(tmp_path_factory.mktemp("hosts"), lab)
    deployment.begin({})
    return deployment


@pytest.mark.lab
@pytest.mark.parametrize("name", ways_back.OF_HOSTS)
def test_the_way_back_on_hosts(on_hosts: Deployment, name: str) -> None:
    go_and_return(on_hosts, ways_back.OF_HOSTS[name])
