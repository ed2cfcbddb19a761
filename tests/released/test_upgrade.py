"""An upgrade from the last two releases changes nothing that its run does not announce.

The judge is what the servers and their files were before and are after. The run has no ledger, as on a fresh CI runner.
"""

import re
import shutil
import subprocess
from contextlib import closing

import pytest
import redis
from tests.kit.projects.environments import CANARY, SHARDWRIGHT
from tests.kit.projects.local_cluster import STANDALONE, claimed
from tests.kit.projects.local_standalone import SENTINELS, SPEC
from tests.kit.traffic.writer import SINGLE, client_of, writing
from tests.released.record import check_out
from tests.released.upgrades import BEFORE_LAST, LAST, Picture, unannounced, warnings_in

pytestmark = [pytest.mark.engine, pytest.mark.timeout(900)]
USERS = "users: {shop: {role: app, password: {env: NEXT_PASSWORD}}}\n"
ADDRESS = "127.0.0.2"
"""On 127.0.0.1, members would get no users of their own."""
SETTINGS = "settings: {maxmemory: 2000mb}\n"
# Records that no server reads: of the last proof, and of the settings that a server has got.
RECORDS = ("key-counts.json", ".nodes.conf", ".named")


def picture(local, ports):
    processes = {path.parent.name: path.read_text() for path in local.base.glob("run/*/*/*.pid")}
    files = {}
    for folder in ("config", "prefix"):
        for path in (local.base / folder).rglob("*"):
            if path.is_file() and not path.name.endswith(RECORDS):
                files[str(path)] = (path.stat().st_mode, hash(path.read_bytes()))
    servers = {port: redis.Redis(ADDRESS, port, password=CANARY, decode_responses=True) for port in ports}
    return Picture.of(servers, processes, files)


def deploy_by(version, local, tmp_path):
    release = check_out(version, tmp_path / "release").parent
    variables = local.environ() | {"PYTHONPATH": str(release)}
    words = [SHARDWRIGHT, "deploy", "."]
    done = subprocess.run(words, cwd=local.directory, env=variables, capture_output=True, text=True, timeout=600)
    assert done.returncode == 0, done.stdout + done.stderr
    shutil.rmtree(local.directory / "reports")


def write_spec(local, mode):
    """Returns the ports of the servers."""
    (local.directory / "inventory.py").unlink()  # without pyinfra, the deploys are faster
    ports = local.ports[: {"cluster": 6, "sentinel": 3, "standalone": 1}[mode]]
    spec = local.spec()
    if mode == "sentinel":
        spec = SPEC.format(name=local.name, ports=ports) + SENTINELS.replace("replicas: 1", "replicas: 2") + "\n"
    elif mode == "standalone":
        spec = STANDALONE.format(name=local.name, port=ports[0])
    spec += USERS if "settings:" in spec else SETTINGS + USERS
    local.write(spec.replace("127.0.0.1", ADDRESS))
    return ports


def deploy_without_loss(local, mode, ports):
    """Deploys while a client writes new keys."""
    doors = [port + 20_000 for port in ports] if mode == "sentinel" else ports[:1]
    name = {"cluster": "", "sentinel": "cache", "standalone": SINGLE}[mode]
    with writing(doors, CANARY, ADDRESS, name=name, pause=0.01) as told:
        result = local.shardwright("deploy", ".")
    assert result.code == 0, result
    assert told.acknowledged
    with closing(client_of(",".join(map(str, doors)), CANARY, ADDRESS, "", name)) as keys:
        assert {key: keys.get(key) for key in told.acknowledged} == told.acknowledged
    return result


def cases():
    for version in (BEFORE_LAST, LAST):
        for mode in ("cluster", "sentinel", "standalone"):
            is_short = (version, mode) == (BEFORE_LAST, "standalone")
            yield pytest.param(version, mode, marks=() if is_short else pytest.mark.long)


@pytest.mark.parametrize(("version", "mode"), [*cases()])
def test_nothing_changes_unannounced(tmp_path, version, mode):
    with claimed(tmp_path / "cache") as local:
        ports = write_spec(local, mode)
        deploy_by(version, local, tmp_path)
        before = picture(local, ports)
        assert before.processes

        preview = local.shardwright("plan", ".", "--full")
        assert preview.code == 0, preview
        assert picture(local, ports) == before
        upgrade = deploy_without_loss(local, mode, ports)
        after = picture(local, ports)

        assert f"shardwright {version} has deployed here last" in upgrade.err
        assert unannounced(before, after, warnings_in(upgrade.err), preview.out) == set(), upgrade
        for warning in warnings_in(upgrade.err).splitlines():
            assert warning in preview.out
        # The proof that a silent run would fail.
        assert unannounced(before, after, "", "")
        assert after.processes == before.processes

        # Servers that can lose a primary get their watcher by one roll, once a deploy has nothing else to do.
        assert ("last writes is put off: this run has other changes" in upgrade.out) is (mode != "standalone")
        second = deploy_without_loss(local, mode, ports)
        rolled = picture(local, ports).processes
        for port in map(str, ports):
            assert (rolled[port] != before.processes[port]) is (mode != "standalone"), second
        third = local.shardwright("deploy", ".")
        assert third.changed_nothing, third
        assert "last writes" not in third.out


@pytest.mark.long
def test_what_was_set_by_hand_is_named_and_the_hint_brings_the_former_default_back(tmp_path):
    with claimed(tmp_path / "cache") as local:
        (port,) = write_spec(local, "standalone")
        deploy_by("0.5.0", local, tmp_path)
        with closing(redis.Redis(ADDRESS, port, password=CANARY)) as server:
            server.config_set("replica-priority", "1")
            server.execute_command("ACL", "SETUSER", "default", "-flushall")
        (left := tmp_path / "tmp/shardwright-killed").mkdir(parents=True)
        (left / "dump.rdb").write_bytes(b"REDIS")
        assert "shardwright 0.5.0 has deployed here last" in local.shardwright("verify", ".").out

        variables = local.environ() | {"TMPDIR": str(left.parent)}
        words = [SHARDWRIGHT, "deploy", ".", "--allow", "starts-empty"]
        upgrade = subprocess.run(words, cwd=local.directory, env=variables, capture_output=True, text=True, timeout=600)
        assert upgrade.returncode == 0, upgrade
        assert 'replica-priority: "1"' in upgrade.stderr
        assert "gains +flushall" in upgrade.stderr
        assert f"delete {left}" in upgrade.stderr
        assert "this run allows starts-empty" in upgrade.stderr
        assert "{ENVIRONMENT}" not in upgrade.stderr

        (line,) = re.findall(r"write  (save: .*)  under persistence", upgrade.stderr)
        local.write((local.directory / "cluster.yml").read_text() + f"persistence: {{{line}}}\n")
        again = local.shardwright("deploy", ".")
        with closing(redis.Redis(ADDRESS, port, password=CANARY, decode_responses=True)) as server:
            assert server.config_get("save") == {"save": "3600 1 300 100 60 10000"}
        assert "has deployed" not in again.out + again.err
        assert warnings_in(again.err) == ""
