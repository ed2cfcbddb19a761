"""Deploys of the user's own server, and of a bundle of Redis: on this machine, and on a host with systemd."""

from __future__ import annotations

import shutil
import subprocess

import pytest
import redis
from tests.kit.engines.releases import Missing, of_conda, release_or_skip
from tests.kit.hosts.lab_cluster import Deployed
from tests.kit.projects.certificates import openssl
from tests.kit.projects.environments import CANARY, client
from tests.kit.projects.local_cluster import claimed
from tests.kit.traffic.writer import writing

pytestmark = pytest.mark.timeout(900)


@pytest.fixture
def local(tmp_path):
    with claimed(tmp_path) as made:
        yield made


def choose(local, engine, more=""):
    local.write(local.spec(more).replace("engine: bundled", f"engine: {engine}"))


def point(link, target):
    link.unlink(missing_ok=True)
    link.symlink_to(target)


def series(local):
    versions = (client("127.0.0.1", port).info("server")["redis_version"] for port in local.ports)
    return {version.rpartition(".")[0] for version in versions}


def assert_deploys_once(deployment):
    first = deployment.run(timeout=600)
    assert first.proved, first
    second = deployment.run(timeout=600)
    assert second.proved, second
    assert second.changed_nothing, second


@pytest.mark.long
@pytest.mark.engine
def test_a_replaced_program_is_rolled_out_and_an_older_one_is_refused(local):
    old, new = release_or_skip("redis", "7.0"), release_or_skip("redis", "8.8")
    link = local.directory / "redis-server"
    point(link, old)
    choose(local, f"{{product: redis, program: {link}}}", "settings: {repl-diskless-sync-delay: 0}")
    first = local.run()
    assert first.proved, first
    assert series(local) == {"7.0"}

    point(link, new)
    with writing(local.ports[0], CANARY) as told:
        upgraded = local.run(timeout=600)
    assert upgraded.proved, upgraded
    assert series(local) == {"8.8"}
    assert told.acknowledged
    with redis.RedisCluster("127.0.0.1", local.ports[0], password=CANARY, decode_responses=True) as whole:
        assert [key for key, value in told.acknowledged.items() if whole.get(key) != value] == []

    pids = local.pids()
    point(link, old)
    refused = local.run()
    assert (refused.code, "[downgrades]" in refused.err) == (4, True), refused
    point(link, new)
    assert local.run().changed_nothing
    assert local.pids() == pids


@pytest.mark.long
@pytest.mark.engine
def test_a_removed_setting_gets_its_default_in_the_same_deploy_and_is_no_drift(local):
    link = local.directory / "redis-server"
    point(link, release_or_skip("redis", "8.8"))
    spec = single(local, f"{{product: redis, program: {link}}}")
    for settings in ("settings: {databases: 4}", ""):
        local.write(spec + settings)
        assert (done := local.shardwright("deploy", ".", "--allow", "restarts-without-replica")).code == 0, done
    assert redis.Redis(port=local.ports[0]).config_get("databases") == {"databases": "16"}
    assert (done := local.shardwright("drift", ".", "--hosts")).code == 0, done


def single(local, engine):
    host = f"{{name: here, address: 127.0.0.1, connect: '@local', ports: [{local.ports[0]}]}}"
    spec = f"name: {local.name}\nmode: standalone\nengine: {engine}\nhosts: [{host}]\n"
    return spec + "ssh: {sudo: false}\nuser: ''\npaths: {base: ./base}\n"


def does(local, *words):
    done = local.shardwright(words[0], ".", *words[1:])
    assert done.code == 0, done
    return done


@pytest.mark.long
@pytest.mark.engine
def test_a_program_with_the_prefix_of_a_vendor_is_replaced_by_another_and_removed(local):
    old, new = (local.directory / f"{prefix}-redis-server" for prefix in ("vendor", "other"))
    for program in (old, new):
        shutil.copy(release_or_skip("redis", "7.0"), program)
    server = redis.Redis(port=local.ports[0])
    local.write(single(local, f"{{product: redis, program: {old}}}"))
    does(local, "deploy")
    server.set("kept", "yes")
    assert does(local, "deploy").changed_nothing

    local.write(single(local, f"{{product: redis, program: {new}}}"))
    does(local, "deploy", "--allow", "restarts-without-replica")
    assert server.info()["executable"] == str(new)
    assert server.get("kept") == b"yes"
    does(local, "drift", "--hosts")
    does(local, "remove", "--allow", "stops-servers")
    with pytest.raises(redis.ConnectionError):
        server.ping()


@pytest.mark.long
@pytest.mark.engine
def test_servers_load_the_dh_parameters_and_never_get_a_file_that_would_stop_them(local):
    def loaded():
        with redis.Redis("127.0.0.1", local.ports[0], ssl=True, ssl_ca_certs=local.directory / "tls/ca.crt") as server:
            return server.config_get("tls-dh-params-file")["tls-dh-params-file"]

    parameters = local.directory / "redis.dh"
    spec = single(local, "bundled") + "tls: true\n"
    local.write(spec)
    does(local, "deploy", "--allow", "makes-ca-in-ci")

    local.write(f"{spec}settings: {{tls-dh-params-file: {parameters}}}")
    refused = local.shardwright("deploy", ".")
    assert refused.code == 4, refused
    assert "[tls-file]" in refused.err

    parameters.write_text("no parameters")
    assert local.shardwright("deploy", ".").code != 0
    assert loaded() == ""
    assert "redis.dh" not in next((local.base / "config").rglob(f"{local.ports[0]}.conf")).read_text()

    openssl("genpkey", "-genparam", "-algorithm", "DH", "-pkeyopt", "group:ffdhe3072", "-out", str(parameters))
    does(local, "deploy")
    assert loaded() == str(parameters)
    does(local, "restart", "--allow", "restarts-without-replica")
    assert loaded() == str(parameters)
    local.write(spec)
    does(local, "deploy")
    assert loaded() == ""


@pytest.mark.engine
@pytest.mark.long
@pytest.mark.skipif(not shutil.which("apt-get"), reason="it needs apt-get")
def test_a_bundle_of_redis_is_deployed_once(local):
    built = local.shardwright("bundle", "build", "--product", "redis", "--suite", "bookworm", "--output", "r.tar.gz")
    assert built.code == 0, built
    choose(local, "{product: bundled, bundle: r.tar.gz}")
    assert_deploys_once(local)
    assert series(local) == {"7.0"}
    assert "valkey_version" not in client("127.0.0.1", local.ports[0]).info("server")
    choose(local, "{product: redis, bundle: r.tar.gz}")
    assert local.run().changed_nothing


@pytest.mark.lab
@pytest.mark.long
def test_a_program_with_libraries_of_its_own_runs_under_systemd_and_outlasts_the_cluster(lab, tmp_path):
    try:
        prefix = of_conda("redis", "8.8").parents[1]
    except Missing as missing:
        pytest.skip(str(missing))
    (host,) = lab.fresh(1)
    packed = subprocess.run(["tar", "-C", prefix, "-c", "bin", "lib"], capture_output=True, check=True).stdout
    unpack = "sudo mkdir -m 700 /srv/redis && sudo tar -C /srv/redis -x"
    subprocess.run([*host.ssh_words(), unpack], input=packed, check=True, timeout=120)
    host.exec("ln -s /srv/redis/bin/redis-server /usr/local/bin/redis-server")
    cluster = Deployed(tmp_path, [host], "")
    more = "settings: {maxmemory-policy: allkeys-lrm, cluster-slot-stats-enabled: 'yes'}"
    spec = cluster.spec("{product: redis, program: /usr/local/bin/redis-server}", more)
    cluster.write(spec.replace(f"zone: {host.zone}", "instances: 3"))

    refused = cluster.run()
    assert "[engine-program-unusable]" in refused.err, refused
    assert "does not run for the user shardwright" in refused.err
    assert cluster.untouched()

    host.exec("chmod 755 /srv/redis")
    assert_deploys_once(cluster)
    server = client(host.address, 6379)
    assert server.config_get("maxmemory-policy") == {"maxmemory-policy": "allkeys-lrm"}
    before = server.info("server")["process_id"]
    inside = f"nsenter -m -t {before} sh -c"
    for place in ("/var/lib/shardwright/trial/6379", "/run/shardwright/trial/6379", "/tmp", "/var/tmp", "/dev/shm"):
        copied = host.exec(f"{inside} 'cp /bin/true {place} && {place}/true; echo $?; rm {place}/true'")
        assert copied.stdout.strip() == "126", place

    host.exec("cd /srv/redis/bin && cp redis-server new && mv new redis-server")
    replaced = cluster.run("cluster", "--data", "allow=restarts-without-replica", timeout=600)
    assert replaced.proved, replaced
    assert client(host.address, 6379).info("server")["process_id"] != before

    removed = cluster.run("remove", "--data", "allow=stops-servers", "--data", "delete_data=trial")
    assert removed.code == 0, removed
    assert cluster.untouched()
    assert "v=8.8." in host.exec("/usr/local/bin/redis-server --version").stdout
    assert host.exec("dpkg -s redis-tools", check=False).returncode == 1
