"""Files as people and their tools save them: each works, or the message names the cause."""

from __future__ import annotations

import re
import tracemalloc
from pathlib import Path

import pytest

from shardwright.app.adopt.cluster import PasswordSource
from shardwright.errors import SpecError
from shardwright.model.secret import Secret
from shardwright.spec.load import load, loads

HERE = Path(__file__).parent
MINIMAL = (HERE / "minimal.yml").read_text()
PASSWORD = "correct horse battery staple"
ENV = {"PASSWORD": PASSWORD}
NBSP = "\u00a0"


def spec_of(text):
    return loads(text, env=ENV)[0]


def problems(text):
    with pytest.raises(SpecError) as caught:
        spec_of(text)
    return caught.value.problems


@pytest.mark.parametrize(
    ("saved", "plain"),
    [
        ('shards: "3"\nreplicas: "0"\nport: "7000"', "replicas: 0\nport: 7000"),
        ('canary: "False"\npersistence: {aof: "false"}', "canary: false\npersistence: {aof: false}"),
        ('tls: "true"', "tls: true"),
        ('tls: "false"', ""),
        ("---\n# nothing more", ""),
        (f"# pasted{NBSP}\u2013 \u201ccomment\u201d", ""),
        (
            "settings:\n  client-output-buffer-limit:\n    - normal 0 0 0\n    - replica 256mb 64mb 60",
            "settings: {client-output-buffer-limit: normal 0 0 0 replica 256mb 64mb 60}",
        ),
    ],
)
def test_other_spellings_mean_the_same(saved, plain):
    assert spec_of(MINIMAL + saved) == spec_of(MINIMAL + plain)


def test_a_template_may_quote_numbers_and_leave_names_bare():
    rows = "".join(f'- {{name: h{n}, address: 10.0.0.{n}, instances: "2", rack: 1{n}}}\n' for n in (1, 2, 3))
    spec = spec_of(f"name: 2026\nengine: redis\nsecurity: {{open: true}}\nhosts:\n{rows}")
    assert spec.name == "2026"
    assert [(host.ports, host.rack) for host in spec.hosts] == [((6379, 6380), rack) for rack in ("11", "12", "13")]


def test_a_value_that_two_fields_share_keeps_its_type_in_each():
    text = MINIMAL + 'persistence: &shared {aof: "true"}\nsettings: *shared\n'
    assert [(p.code, p.path) for p in problems(text)] == [("setting-unknown", "settings.aof")]


def test_free_text_keeps_its_characters():
    spec = spec_of(MINIMAL + "settings:\n  proc-title-template: cache \u2013 {title}\n")
    assert spec.setting("proc-title-template", "") == "cache \u2013 {title}"


@pytest.mark.parametrize("encoding", ["utf-16-le", "utf-16-be"])
def test_utf_16_as_powershell_writes_it(tmp_path, encoding):
    file = tmp_path / "cluster.yml"
    file.write_bytes(("\ufeff" + MINIMAL.replace("\n", "\r\n")).encode(encoding))
    assert load(file, ENV) == spec_of(MINIMAL)


def test_another_encoding_is_named_with_its_line(tmp_path):
    file = tmp_path / "cluster.yml"
    file.write_bytes((MINIMAL + "# M\u00fcnchen\n").encode("cp1252"))
    with pytest.raises(SpecError) as caught:
        load(file, ENV)
    assert [(p.code, p.line, p.hint) for p in caught.value.problems] == [("spec-not-text", 8, "save the file as UTF-8")]


CAUSES = [
    (MINIMAL.replace("name: cache", f"name:{NBSP}cache"), 1, "no-break space"),
    (MINIMAL.replace("name: cache", f"name: cache{NBSP}"), 1, "no-break space"),
    (MINIMAL + f"shards:{NBSP}3\n", 8, "no-break space"),
    (MINIMAL + f"persistence: {{aof:{NBSP}true}}\n", 8, "no-break space"),
    (MINIMAL + f"settings:\n{NBSP * 2}maxmemory: 1gb\n", 9, "no-break space"),
    (MINIMAL + f"settings:\n  maxmemory: 1gb{NBSP}\n", 9, "no-break space"),
    (MINIMAL + "\u200bshards: 3\n", 8, "invisible"),
    (MINIMAL + "shards\uff1a3\n", 8, "fullwidth colon"),
    (MINIMAL.replace("redis", "\u201credis\u201d"), 2, "straight quotes"),
    (MINIMAL.replace("- ", "\u2013 "), 4, "en dash"),
    (f"```yaml\n{MINIMAL}```\n", 1, "character '`'"),
    (f"{MINIMAL}```\n", 8, "character '`'"),
    (MINIMAL + "<<<<<<< HEAD\nshards: 3\n=======\nshards: 4\n>>>>>>> main\n", 9, "key from line 8"),
    (MINIMAL + "// three of them\nshards: 3\n", 9, "key from line 8"),
    (MINIMAL + "persistence: {aof: true\nshards: 3\n", 9, "flow mapping from line 8"),
    (MINIMAL + "shards: {{ shards }}\n", 8, "template"),
    (MINIMAL + "{% if large %}\nshards: 4\n{% endif %}\n", 8, "character '%'"),
    ("$ANSIBLE_VAULT;1.1;AES256\n6162636465\n6162636465\n", 1, "$ANSIBLE_VAULT"),
    ("<!DOCTYPE html>\n<html><body>Sign in</body></html>\n", 1, "<!DOCTYPE html>"),
    (MINIMAL + "settings:\n  maxmemory 1gb\n  requirepass hunter2\n", 9, "need a colon"),
    (MINIMAL + "settings: |\n  maxmemory 1gb\n  requirepass hunter2\n", 8, "need a colon"),
    (MINIMAL + "settings:\n  - maxmemory 1gb\n  - timeout 0\n", 9, "need a colon"),
    (MINIMAL + "settings:\n  maxmemory: 1gb\n  requirepass hunter2\n  hz: 10\n", 11, "key from line 10"),
    (MINIMAL + "settings:\n  # memory\n  maxmemory 1gb\n\n  # idle clients\n  timeout 0\n", 13, "colons"),
    (
        MINIMAL + "settings:\n  client-output-buffer-limit: normal 0 0 0\n  client-output-buffer-limit: pubsub 0 0 0\n",
        10,
        "its lines as one list",
    ),
]


@pytest.mark.parametrize(("text", "line", "cause"), CAUSES, ids=[cause for *_, cause in CAUSES])
def test_the_message_names_the_cause(text, line, cause):
    (problem,) = problems(text)
    assert cause in f"{problem.found} {problem.hint}"
    assert problem.line == line
    assert "hunter2" not in repr(problem)


def read_password(directory, content):
    file = directory / "password"
    file.touch(0o600)
    file.write_bytes(content)
    spec, warnings = loads(MINIMAL.replace("{env: PASSWORD}", "{file: password}"), directory=directory, env={})
    assert PasswordSource(file=file).read({}) == spec.security.password, "adopt reads another password"
    return spec.security.password, warnings


@pytest.mark.parametrize("form", ["{}\n\n", "{}\r\n\r\n", "\n{}\n", "{}\n  \n", "{}\r"])
@pytest.mark.parametrize("encoding", ["utf-8", "utf-16"])
def test_empty_lines_are_no_part_of_a_password(tmp_path, form, encoding):
    assert read_password(tmp_path, form.format(PASSWORD).encode(encoding)) == (Secret(PASSWORD), ())


@pytest.mark.parametrize(
    ("form", "cause"),
    [
        ("{} ", "blanks at the end"),
        ("{}" + NBSP, "blanks at the end"),
        (" {}", "blanks at the start"),
        ("{}\u200b", "invisible"),
        ('"{}"', "quotes"),
        ("REDIS_PASSWORD={}", "a name before"),
    ],
)
def test_a_password_that_may_be_deployed_stays_the_same_and_gets_a_warning(tmp_path, form, cause):
    written = form.format(PASSWORD)
    password, (warning,) = read_password(tmp_path, f"{written}\n".encode())
    assert password == Secret(written)
    assert warning.code == "password-stray-characters"
    assert cause in warning.found
    assert "horse" not in repr(warning)


@pytest.mark.parametrize(
    "field",
    [
        "paths: {base: PATH}",
        "ssh: {key: PATH}",
        "storage: [{use: data, path: PATH}]",
        "storage: [{use: data, path: /data, server: nfs, export: PATH}]",
        "mounts: [{target: /data, source: PATH}]",
        "modules: [{path: PATH}]",
        "backup: {to: 'rclone:vault:PATH'}",
        "users: {shop: {role: app, password: {file: PATH}}}",
    ],
)
@pytest.mark.parametrize(
    ("path", "limit"), [("/a" * 2_048, "at most 4,095"), ("/" + "a" * 256, "at most 255")], ids=["path", "name"]
)
def test_a_path_that_no_file_can_have_is_refused(field, path, limit):
    text = re.sub(rf"(?m)^{field.partition(':')[0]}:.*", "", MINIMAL) + field.replace("PATH", path)
    assert [problem.code for problem in problems(text) if problem.wanted.startswith(limit)] == ["path-malformed"]


def test_a_mistake_in_many_hosts_is_printed_once_and_others_beside_it():
    hosts = "".join(f"  - {{name: h{n}, address: 192.0.2.{n + 1}, zon: a}}\n" for n in range(11))
    with pytest.raises(SpecError) as caught:
        loads(f"name: cache\nengine: valkey\nhosts:\n{hosts}shard: 3\nsecurity: {{open: true}}\n", env={})
    text = str(caught.value)
    assert len(caught.value.problems) == 12
    assert text.count("did you mean zone?") == 1
    assert "also:   hosts[1].zon (line 5), hosts[2].zon (line 6), hosts[3].zon (line 7) and 7 more" in text
    assert "did you mean shards?" in text


def test_a_long_text_with_many_aliases_is_refused_without_expanding_it():
    text = MINIMAL + f"user: &long {'x' * 500_000}\nsettings:\n" + "".join(f"  k{n}: *long\n" for n in range(5_000))
    tracemalloc.start()
    try:
        (problem,) = problems(text)
        peak = tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()
    assert (problem.code, problem.path) == ("yaml-too-large", "settings.k4")
    assert peak < 20_000_000


@pytest.mark.parametrize(
    ("field", "row", "found"),
    [
        ("settings", "  k{}: 1\n", "more than 500"),
        ("users", "  u{}: 1\n", "more than 2,000 entries"),
        ("users", "  u{}: [1,2,3,4,5,6,7,8,9]\n", "more than 10,000 values beside hosts and nodes"),
    ],
)
def test_reading_stops_at_a_limit(field, row, found):
    rows = "".join(row.format(n) for n in range(20_000))
    assert [p.found for p in problems(f"{MINIMAL}{field}:\n{rows}never: [read")] == [found]


def test_a_number_too_long_for_python_is_refused():
    assert [p.found for p in problems(f"{MINIMAL}settings: {{hz: {'1' * 5_000}}}")] == ["5,000 characters"]


def test_only_the_first_wrong_settings_are_explained():
    rows = "".join(f"  unknown-{n}: 1\n" for n in range(500))
    codes = [p.code for p in problems(f"{MINIMAL}settings:\n{rows}")]
    assert codes == ["setting-unknown"] * 50 + ["too-many-settings"]
