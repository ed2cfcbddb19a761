"""Which rules a user gets for a version and its modules, and that no server gets one that it lacks."""

import os
import shutil
import subprocess
from base64 import b64decode

import pytest
import yaml
from tests.kit.pods.pod_specs import SPEC as PODS
from tests.kit.pods.pod_specs import pods

from shardwright.engines import Version
from shardwright.engines.acl_roles import grants
from shardwright.errors import SpecError
from shardwright.members.security.password_findings import standing_findings
from shardwright.members.security.user_findings import user_findings
from shardwright.model.seat import Seat
from shardwright.model.wire import ReplyError
from shardwright.platforms.module_trial import trial_script
from shardwright.rendering import render
from shardwright.server import users
from shardwright.server.accounts import Accounts, hashes_of, users_of
from shardwright.server.known_rules import mistaken_rules, read_known_rules, rule_questions
from shardwright.server.logins import standing
from shardwright.server.rejected_lines import rejected_lines
from shardwright.server.users import member_lines
from shardwright.spec.load import loads

SPEC = """\
name: cache
engine: {{product: {product}, version: "{version}"}}
spread: none
hosts: [{{name: here, address: 127.0.0.1, connect: "@local", instances: 6}}]
security: {{password: {{env: PASSWORD}}}}
modules: [{modules}]
users:
  shop: {{password: {{env: SHOP}}, {user}}}
"""
ENVIRON = {"PASSWORD": "main-4f1c9a7be2d05386", "SHOP": "shop-4f1c9a7be2d05386"}
SEARCH = "/usr/lib/redis/modules/redisearch.so"
DELETING = {"-ft.drop", "-ft.dropindex", "-ft._dropifx", "-ft._dropindexifx"}


def spec_of(user, modules="", product="redis", version="any"):
    return loads(SPEC.format(product=product, version=version, modules=modules, user=user), env=ENVIRON)[0]


def known_on(spec, version, *modules, product="redis", absent=()):
    """What a server says that has this version, and these modules as name and path."""
    replies = []
    for command, _, *names in rule_questions(spec.security):
        if command == "INFO":
            replies.append(f"# Server\r\n{product}_version:{version}\r\n".encode())
        elif command == "MODULE":
            replies.append([[b"name", name.encode(), b"ver", 1, b"path", path.encode()] for name, path in modules])
        elif command == "ACL":
            replies.append([b"read"] if "@search" in absent else [b"read", b"search"])
        else:
            replies.append([None if name in absent else [name.encode()] for name in names])
    return read_known_rules(replies, spec.security)


def rules_on(spec, version, *modules, **server):
    (user,) = known_on(spec, version, *modules, **server).fit_users(spec.security).others
    return user.rules


@pytest.mark.parametrize(
    ("version", "reads_vectors", "reads_ranges"),
    [("7.4.2", False, False), ("8.0.2", True, False), ("8.8.0", True, True)],
)
def test_readonly_reads_vector_sets_where_there_are_any(version, reads_vectors, reads_ranges):
    rules = rules_on(spec_of("role: readonly"), version)
    assert ("+vsim" in rules) == reads_vectors
    assert ("+vrange" in rules) == reads_ranges


@pytest.mark.parametrize(
    ("user", "product", "version"),
    [
        ("role: readonly", "valkey", "any"),
        ("role: readonly", "redis", "7"),
        ("role: readonly, rules: ['-@read', +get]", "redis", "8.8"),
        ("role: readonly, acl: '~* +get'", "redis", "8.8"),
        ("role: app", "redis", "8.8"),
    ],
)
def test_other_users_cost_no_question(user, product, version):
    security = spec_of(user, product=product, version=version).security
    assert "+vsim" not in security.others[0].rules
    assert rule_questions(security) == ()


@pytest.mark.parametrize("user", ["role: readonly", "role: app, rules: [-vadd, +vsim]"])
def test_a_build_without_vector_sets_gets_no_rule_for_them(user):
    rules = rules_on(spec_of(user), "8.8.0", absent=["vismember"])
    assert [rule for rule in rules if rule[1] == "v"] == []


@pytest.mark.parametrize(
    ("product", "version", "absent", "rules"),
    [
        pytest.param("redis", "8.8.0", (), {*DELETING, "+ft._list"}, id="RediSearch 8"),
        pytest.param("valkey", "8.1.0", (), {*DELETING, "+ft._list"}, id="RediSearch 2"),
        pytest.param(
            "redis", "8.0.2", ("ft._list", "ft._dropifx", "ft._dropindexifx"), {"-ft.drop"}, id="RediSearch 1"
        ),
        pytest.param("valkey", "9.1.0", ("ft.syndump", "ft._dropifx", "ft._dropindexifx"), {"+ft._list"}, id="valkey"),
    ],
)
def test_app_lists_indexes_and_deletes_no_documents(product, version, absent, rules):
    spec = spec_of("role: app", f"{{name: search, path: {SEARCH}}}", product)
    fitted = rules_on(spec, version, ("search", SEARCH), product=product, absent=absent)
    assert {rule for rule in fitted if "ft." in rule} == rules


def test_a_server_without_the_module_gets_no_rule_for_it():
    assert [rule for rule in rules_on(spec_of("role: app", "search"), "8.8.0") if "ft." in rule] == []


def test_a_rule_of_the_user_replaces_that_of_the_role():
    rules = spec_of("role: app, rules: [+FT.DROPINDEX]", "search").security.others[0].rules
    assert "+ft.dropindex" in rules
    assert "-ft.dropindex" not in rules


@pytest.mark.parametrize(
    ("rule", "modules"),
    [
        ("+@json", "json"),
        ("-json.del", "json"),
        ("+cf.add", "bloom"),
        ("+mine.get", "/opt/mine.so"),
        ("+@json", "/a.so"),
    ],
)
def test_rules_name_the_commands_and_categories_of_modules(rule, modules):
    assert spec_of(f"role: readonly, rules: ['{rule}']", modules).security.others[0].rules[-1] == rule


@pytest.mark.parametrize(
    ("rule", "modules", "hint"),
    [
        ("+@json", "", "add json to modules"),
        ("+ts.get", "json", "add timeseries to modules"),
        ("+@jsn", "json", "did you mean @json?"),
        ("+gett", "json", "did you mean get?"),
    ],
)
def test_a_name_that_no_listed_module_has_is_refused(rule, modules, hint):
    with pytest.raises(SpecError) as refused:
        spec_of(f"role: app, rules: ['{rule}']", modules)
    (problem,) = refused.value.problems
    assert problem.code == "rule-unknown"
    assert hint in problem.hint


@pytest.mark.parametrize(
    ("rules", "version", "is_refused"),
    [("", "7.0.15", False), ("+vsim", "7.0.15", True), ("'+@json'", "7.2.5", True), ("'+@json'", "8.0.2", False)],
)
def test_a_host_is_refused_only_for_a_rule_that_the_user_has_written(rules, version, is_refused):
    spec = spec_of(f"role: readonly, rules: [{rules}]", "json")
    errors = rejected_lines(spec, Version.parse(version), "h1")
    assert [error.code for error in errors] == ["engine-lacks-command"] * is_refused


@pytest.mark.parametrize(("version", "is_refused"), [("7.4.2", False), ("8.8.0", True)])
def test_a_cluster_of_redis_8_is_refused_a_rule_for_ft_config(version, is_refused):
    errors = rejected_lines(spec_of("role: app, rules: [+ft.config]", "search"), Version.parse(version), "h1")
    assert [error.code for error in errors] == ["engine-lacks-command"] * is_refused


def test_a_selector_loses_only_the_rule_that_the_server_lacks():
    spec = spec_of("role: app, acl: '~a +get (~b +JSON.GET +get)'", "json")
    assert rules_on(spec, "8.8.0") == ("~a", "+get", "(~b +get)")


@pytest.mark.parametrize(
    ("acl", "listed"),
    [
        ("+@all +json.get", "+@all"),
        ("+@all -json.del +json.del", "+@all"),
        ("+@all -json.del", "+@all -json.del"),
        ("+get -json.del +json.get", "-@all +get +json.get"),
        ("+json.get -@all +get", "-@all +get"),
    ],
)
def test_redis_7_0_lists_only_rules_that_have_an_effect(acl, listed):
    rules = rules_on(spec_of(f"role: app, acl: '{acl}'", "json"), "7.0.15", ("ReJSON", "/a.so"))
    assert grants(" ".join(rules)) == grants(listed)


@pytest.mark.parametrize(
    ("user", "absent", "hint"),
    [
        ("role: app, rules: [+ft.serch]", "ft.serch", "correct them under users"),
        ("role: app, rules: ['+@search']", "@search", "correct them under users"),
        ("role: readonly", "ft.cursor", "its rights as acl"),
    ],
)
def test_a_name_that_a_server_lacks_despite_its_module_is_refused(user, absent, hint):
    spec = spec_of(user, "search")
    refusal = mistaken_rules("h1:6379", known_on(spec, "8.8.0", ("search", SEARCH), absent=[absent]), spec.security)
    assert f"does not know the rules +{absent}," in refusal.message
    assert hint in refusal.hint


def test_a_module_that_is_about_to_be_replaced_keeps_the_rules_that_it_knows():
    spec = spec_of("role: app, rules: [+ft.hybrid]", "search")
    known = known_on(spec, "8.8.0", ("search", "/opt/older.so"), absent=["ft.hybrid"])
    assert known.lacked == {"+ft.hybrid"}
    assert mistaken_rules("h1:6379", known, spec.security) is None


def test_a_server_that_lists_no_modules_gets_their_rules():
    security = spec_of("role: app", "search").security
    known = read_known_rules([b"redis_version:8.8.0\r\n", ReplyError("NOPERM")], security)
    assert known.lacked == frozenset()


@pytest.mark.parametrize(("new_rules", "codes"), [("+get +vsim", []), ("+get +vsim +set", ["users-differ"])])
def test_servers_of_two_versions_differ_only_in_rules_that_both_know(new_rules, codes):
    spec = spec_of("role: readonly")
    told = {
        Seat(f"h:{port}", "h"): Accounts(users_of([f"user shop on {rules}".encode()]), known=known_on(spec, version))
        for port, version, rules in ((1, "7.4.2", "+get"), (2, "8.0.2", new_rules))
    }
    assert [finding.code for finding in user_findings([], told, spec.security, unlike=())] == codes


@pytest.mark.parametrize(("lacked", "severity"), [("+vsim", "warning"), ("+@read", "error")])
def test_a_server_that_has_restarted_with_vector_sets_is_healthy_before_the_next_deploy(lacked, severity):
    security = spec_of("role: readonly").security
    lines = [line.replace(f" {lacked} ", " ").encode() for line in users.lines(security)]
    lines.append(f"user default on #{hashes_of(security.default)[0]} ~* &* +@all".encode())
    password = ENVIRON["PASSWORD"].encode()
    replies = [lines, [b"requirepass", password], [b"masterauth", password], [b"masteruser", b""], [b"master"]]
    state = standing([*replies, b"redis_version:8.8.0\r\n", [[b"vismember"]]], security)
    (finding,) = standing_findings({Seat("h:1", "h"): state})
    assert (finding.code, finding.severity) == ("user-unlike", severity)


def test_the_login_of_replicas_reaches_an_old_file_without_the_rules_of_a_new_module():
    security = spec_of("role: replication, rules: [+json.set]", "json").security
    line = f"user shop on #{hashes_of(security.others[0])[0]} +psync"
    with_module, without = users_of([f"{line} +json.set".encode()]), users_of([line.encode()])
    assert "+json.set" in member_lines(security, [with_module, with_module])[0]
    assert "+json.set" not in member_lines(security, [with_module, without])[0]


def program_in(directory, version_line, commands=""):
    """A server that only tells its version. Like a binary, it has the names of its commands between zero bytes."""
    program = directory / "server"
    program.write_text(
        f"#!/bin/sh\necho '{version_line} sha=00000000:0 malloc=libc bits=64'\nexit\n{'#' * 200}\n\0{commands}\0"
    )
    program.chmod(0o755)
    return program


@pytest.fixture(params=["system", "busybox"])
def tools(request, tmp_path):
    """The environment of a script: with this machine's programs, or with those of an image that has only BusyBox."""
    if request.param == "system":
        return dict(os.environ)
    busybox = shutil.which("busybox") or pytest.skip("there is no busybox here")
    (tmp_path / "bin").mkdir()
    for name in ("sh", "grep", "sed", "tr", "mv"):
        (tmp_path / "bin" / name).symlink_to(busybox)
    return {"PATH": str(tmp_path / "bin")}


IN_IMAGE = "loadmodule /usr/local/lib/redis/modules/rejson.so"


@pytest.mark.parametrize(
    ("engine", "module", "kept"),
    [
        ("Redis server v=8.10.1", IN_IMAGE, "+vsim +vrange -xdelex +@json +json.get"),
        ("Redis server v=8.0.2", f"{IN_IMAGE} WITH 1", "+vsim +@json +json.get"),
        ("Redis server v=8.8.0", f"{IN_IMAGE}.2", "+vsim +vrange -xdelex"),
        ("Redis server v=8.8.1", "", "-xdelex"),  # a build without vector sets
        ("Redis server v=7.2.5", IN_IMAGE, "+json.get"),
        ("Valkey server v=9.1.0", "", ""),
        ("Server v=7.2.7", "", ""),
    ],
)
def test_each_pod_starts_with_the_rules_that_its_image_and_modules_know(tmp_path, tools, engine, module, kept):
    users = """\
modules: [json]
users:
  a: {role: readonly, password: {env: ADMIN_PASSWORD}, rules: [-xdelex, "+@json"]}
  b: {role: app, password: {env: OLD_PASSWORD}, acl: "~b +get (+json.get ~c) (~d +json.get)"}
"""
    manifests = pods(PODS.replace("valkey/valkey:9.1", "library/redis:8.8").replace("valkey", "redis") + users)
    (secret,) = (yaml.safe_load(one.text) for one in manifests if str(one) == "Secret cache")
    file = tmp_path / "6379.conf"
    file.write_text(f"{module}\n" + b64decode(secret["data"]["server.conf"]).decode())
    script = f'set -u\n{render("sh/fit_rules.sh", {})}\nfit_rules "$@"'
    programs = (tmp_path / "absent", program_in(tmp_path, engine, "" if engine.endswith("8.8.1") else "VISMEMBER"))
    subprocess.run(["sh", "-c", script, "sh", file, *programs], check=True, timeout=30, env=tools)

    lines = [line for line in file.read_text().splitlines() if line.startswith("user ")]
    words = " ".join(lines).replace("(", " ( ").replace(")", " ) ").split()
    assert {*words} & {"+vsim", "+vrange", "-xdelex", "+@json", "+json.get"} == {*kept.split()}
    assert {"+@read", "+get", "~c", "~d"} <= {*words}
    assert words.count("(") == words.count(")") == 2


@pytest.mark.parametrize(
    ("commands", "tried"),
    [("FT.SYNDUMP FT._DROPIFX FT._DROPINDEXIFX FT._LIST", {*DELETING, "+ft._list"}), ("FT.SYNDUMP", {"-ft.drop"})],
)
def test_the_trial_server_gets_the_rules_for_its_modules(tmp_path, commands, tried):
    (tmp_path / "search.so").write_text(commands.replace(" ", "\0"))
    spec = spec_of("role: app, rules: [+ft.mistyped]", f"{{name: search, path: {tmp_path}/search.so}}")
    script = trial_script(str(program_in(tmp_path, "Redis server v=7.0.15")), spec.modules, spec.security.needs)
    subprocess.run(["sh", "-c", script, "sh", tmp_path], check=False, capture_output=True, timeout=90)
    (line,) = (line for line in (tmp_path / "conf").read_text().splitlines() if line.startswith("user "))
    assert {*line.split()[3:]} == {*tried, "+ft.mistyped"}
