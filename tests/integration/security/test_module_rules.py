"""Roles and rules with vector sets and modules. Real clients judge them."""

import json
import re
import subprocess
from base64 import b64decode
from contextlib import closing

import pytest
import redis
import yaml
from tests.kit.engines.modules import build_module, build_search, redisearch
from tests.kit.engines.releases import of_conda, release_or_skip
from tests.kit.pods.pod_specs import SPEC as PODS
from tests.kit.pods.pod_specs import pods
from tests.kit.ports import block
from tests.kit.projects.environments import NEXT, client
from tests.kit.projects.local_cluster import STANDALONE, claimed
from tests.kit.waiting import wait_for

from shardwright.rendering import render

pytestmark = [pytest.mark.engine, pytest.mark.independent, pytest.mark.timeout(900)]

RESTARTS = ("--allow", "restarts-without-replica")


@pytest.fixture
def local(tmp_path):
    with claimed(tmp_path) as deployment:
        (tmp_path / "shop.password").touch(0o600)
        (tmp_path / "shop.password").write_text(NEXT)
        (tmp_path / "web.password").touch(0o600)
        (tmp_path / "web.password").write_text(NEXT[::-1])
        yield deployment


def write(local, user, *, server=None, modules=""):
    spec = STANDALONE.format(name=local.name, port=local.ports[0])
    if server is not None:
        spec = spec.replace("engine: bundled", f"engine: {{product: redis, program: {server}}}")
    local.write(f"{spec}modules: [{modules}]\nusers:\n  shop: {{password: {{file: shop.password}}, {user}}}\n")


def run(local, verb, *options):
    result = local.shardwright(verb, ".", *options)
    assert result.code == 0, result
    return result


def as_operator(local, *command):
    with closing(client("127.0.0.1", local.ports[0])) as server:
        return server.execute_command(*command)


def as_shop(local, *command):
    with closing(redis.Redis("127.0.0.1", local.ports[0], username="shop", password=NEXT)) as server:
        return server.execute_command(*command)


def users_in_files(local):
    files = (local.directory / "base").rglob(f"{local.ports[0]}.conf")
    return [line for file in files for line in file.read_text().splitlines() if line.startswith("user shop ")]


@pytest.mark.long
def test_readonly_reads_vector_sets_and_app_drops_no_index(local):
    module = f"{{name: search, path: {build_search(local.directory / 'search.so', 21_000)}}}"
    write(local, "role: readonly", server=of_conda("redis", "8.8"), modules=module)
    local.write(
        f"{(local.directory / 'cluster.yml').read_text()}  web: {{role: app, password: {{file: web.password}}}}\n"
    )
    run(local, "deploy")

    as_operator(local, "VADD", "points", "VALUES", 2, 1, 0, "east")
    assert as_shop(local, "VSIM", "points", "ELE", "east") == [b"east"]
    assert as_operator(local, "ACL", "DRYRUN", "web", "FT._LIST") == "OK"
    assert "no permissions" in as_operator(local, "ACL", "DRYRUN", "web", "FT.DROPINDEX", "books")


@pytest.mark.long
def test_a_build_without_vector_sets_starts_with_a_readonly_user(local):
    original = of_conda("redis", "8.8")
    server = local.directory / "engine/bin/redis-server"
    server.parent.mkdir(parents=True)
    (local.directory / "engine/lib").symlink_to(original.parents[1] / "lib")
    server.write_bytes(original.read_bytes().replace(b"VISMEMBER", b"XISMEMBER"))
    server.chmod(0o755)
    write(local, "role: readonly", server=server)
    run(local, "deploy")

    assert not as_operator(local, "COMMAND", "LIST", "FILTERBY", "PATTERN", "VISMEMBER")
    assert as_shop(local, "GET", "key") is None
    run(local, "drift")


@pytest.mark.long
@pytest.mark.parametrize("is_stopped", [False, True])
def test_readonly_reads_vector_sets_after_an_upgrade(local, is_stopped):
    write(local, "role: readonly", server=release_or_skip("redis", "7.0"))
    run(local, "deploy")
    if is_stopped:
        service = next(local.directory.glob("base/prefix/*/shardwright-service"))
        subprocess.run([service, "stop", str(local.ports[0])], check=True, timeout=120)
    write(local, "role: readonly", server=of_conda("redis", "8.8"))
    run(local, "deploy", *RESTARTS)

    as_operator(local, "VADD", "points", "VALUES", 2, 1, 0, "east")
    assert as_shop(local, "VCARD", "points") == 1
    assert as_shop(local, "VSIM", "points", "ELE", "east") == [b"east"]
    with pytest.raises(redis.exceptions.NoPermissionError):
        as_shop(local, "VREM", "points", "east")
    (line,) = users_in_files(local)
    assert " +vsim " in line
    run(local, "drift")


@pytest.mark.long
def test_a_rule_for_a_new_module_comes_and_goes_with_it(local):
    module = f"{{name: tally, path: {build_module(local.directory / 'tally.so')}}}"
    write(local, "role: readonly")
    run(local, "deploy")

    write(local, "role: readonly, rules: [+tally.gett]", modules=module)
    refused = local.shardwright("deploy", ".", *RESTARTS)
    assert refused.code != 0
    assert "+tally.gett" in str(refused)
    (line,) = users_in_files(local)
    assert "tally" not in line

    write(local, "role: app, rules: [-tally.add]", modules=module)
    run(local, "deploy", *RESTARTS)
    with pytest.raises(redis.exceptions.NoPermissionError):
        as_shop(local, "tally.add", "count", 1)

    write(local, "role: app, rules: [-tally.absent]", modules=module)
    assert "[engine-lacks-command]" in str(local.shardwright("plan", "."))

    write(local, "role: app")
    run(local, "deploy", *RESTARTS)
    assert as_shop(local, "SET", "key", "value")


@pytest.mark.long
def test_a_command_that_a_script_was_refused_is_named_and_the_hint_allows_it(local):
    script = ("EVAL", "return redis.call('keys', 'acks*')", 0)
    write(local, "role: app")
    run(local, "deploy")
    for command in (script, ("FLUSHALL",)):
        with pytest.raises(redis.exceptions.ResponseError):
            as_shop(local, *command)

    findings = json.loads(run(local, "verify", "--json").out)["findings"]
    (finding,) = (one for one in findings if one["code"] == "command-refused")
    assert "the user shop got NOPERM for FLUSHALL, KEYS" in finding["message"]
    write(local, "role: app, " + re.search("add  (.*?)  under", finding["hint"])[1])
    run(local, "deploy")
    assert as_shop(local, *script) == []
    with pytest.raises(redis.exceptions.NoPermissionError):
        as_shop(local, "FLUSHALL")


@pytest.mark.long
@pytest.mark.parametrize("series", ["7.0", "8.0"])
def test_the_roles_with_debians_redisearch(local, series):
    fields = {"server": release_or_skip("redis", series), "modules": f"{{name: search, path: {redisearch()}}}"}
    write(local, "role: app", **fields)
    run(local, "deploy")
    as_shop(local, "FT.CREATE", "books", "SCHEMA", "title", "TEXT")
    with pytest.raises(redis.exceptions.NoPermissionError):
        as_shop(local, "FT.DROP", "books")

    write(local, "role: readonly", **fields)
    run(local, "deploy")
    assert as_shop(local, "FT.INFO", "books")

    write(local, "role: app, rules: [+ft.drop]", **fields)
    run(local, "deploy")
    run(local, "drift")
    assert as_shop(local, "FT.DROP", "books")


@pytest.mark.sampled(1)
@pytest.mark.parametrize(("series", "reads_vectors"), [("7.0", False), ("8.8", True)])
def test_either_image_starts_with_the_users_that_all_pods_share(tmp_path, series, reads_vectors):
    users = """\
modules: [json]
users:
  a: {role: readonly, password: {env: ADMIN_PASSWORD}, rules: [-xdelex, "+@json"]}
  b: {role: app, password: {env: OLD_PASSWORD}, acl: "+get (+json.get ~c) (~d +json.get) (+vsim)"}
"""
    manifests = pods(PODS.replace("valkey/valkey:9.1", "library/redis:8.8").replace("valkey", "redis") + users)
    (secret,) = (yaml.safe_load(one.text) for one in manifests if str(one) == "Secret cache")
    file, log, server = tmp_path / "6379.conf", tmp_path / "log", release_or_skip("redis", series)
    file.write_text(b64decode(secret["data"]["server.conf"]).decode() + "user judge on nopass +@all\n")
    script = f'{render("sh/fit_rules.sh", {})}\nfit_rules "$@"'
    subprocess.run(["sh", "-c", script, "sh", file, server], check=True, timeout=30)

    with block(1) as (port,), log.open("w") as output:
        process = subprocess.Popen(
            [server, file, "--bind", "127.0.0.1", "--port", str(port)], cwd=tmp_path, stdout=output
        )
        try:
            wait_for(lambda: "Ready to accept" in log.read_text() or process.poll() is not None)
            assert process.poll() is None, log.read_text()
            with closing(redis.Redis("127.0.0.1", port, username="judge", password="any")) as judge:
                assert ("+vsim" in " ".join(judge.acl_list())) == reads_vectors
        finally:
            process.kill()
            process.wait()
