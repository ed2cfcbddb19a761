"""A name in the wrong place, or from another tool, leads to the field that was meant."""

from __future__ import annotations

import re

import pytest

from shardwright.engines import tables
from shardwright.errors import SpecError
from shardwright.spec.load import loads
from shardwright.spec.schema.field_hints import hint_for, synonyms
from shardwright.spec.schema.sections import fields_at, sections

HEAD = "name: cache\nengine: valkey\nmode: sentinel\n"
HOSTS = "hosts: [{name: h1, address: 10.0.0.1}, {name: h2, address: 10.0.0.2}, {name: h3, address: 10.0.0.3}]\n"
PODS = "platform: kubernetes\n"


def problems(text):
    with pytest.raises(SpecError) as caught:
        loads(text, passwords=False)
    return caught.value.problems


def hint(line, rest=HOSTS):
    (problem,) = (one for one in problems(f"{line}\n{HEAD}{rest}") if one.code in ("unknown-key", "setting-unknown"))
    return problem.hint


@pytest.mark.parametrize(
    ("line", "words"),
    [
        ("maxmemory: 1gb", "maxmemory is a directive of the server: write it under settings"),
        ("maxmemroy: 1gb", "maxmemory is a directive"),
        ("maxmemory_policy: allkeys-lru", "maxmemory-policy is a directive"),
        ("timeout: 300", "timeout is a directive"),
        ("appendonly: false", "use persistence.aof"),
        ("requirepass: x", "use security.password"),
        ("daemonize: true", "the service manager runs the server"),
        ("slaves: 2", "use replicas"),
        ("masters: 3", "use shards"),
        ("version: '8.1'", "version belongs under engine"),
        ("quorum: 2", "quorum belongs under sentinel"),
        ("instances: 2", "instances belongs under hosts[]"),
        ("ssh_user: ann", "user belongs under ssh"),
        ("sentinel.port: 5000", "port belongs under sentinel"),
        ("ports: [7000]", "in each item of hosts"),
        ("redis_port: 7000", "did you mean port?"),
        ("redis_version: '8.1'", "version belongs under engine"),
        ("redis_maxmemory: 1gb", "maxmemory is a directive"),
        ("redis_min_slaves_to_write: 1", "min-slaves-to-write is a directive"),
        ("redis_dbdir: /srv", "use paths.data"),
        ("redis_disabled_commands: [KEYS]", "use settings.rename-command"),
        ("redis_sentinel_port: 5000", "port belongs under sentinel"),
        ("redis_sentinel_monitors: []", "use sentinel.primary_name"),
        ("replicaCount: 3", "use replicas"),
        ("maxUnavailable: 2", "did you mean max_unavailable?"),
        ("sentinel: {down-after-milliseconds: 5000}", "use sentinel.down_after: in seconds"),
        ("sentinel: {masterSet: main}", "use sentinel.primary_name"),
        ("sentinel: {enabled: true}", "use mode"),
        ("sentinel: {maxclients: 100}", "remove it: Sentinels"),
        ("haproxy: {port: 6380}", "use haproxy.port_offset"),
        ("exporter: {enabled: true}", "a section is on if you write it"),
        ("persistence: {size: 8Gi}", "use storage"),
        ("persistence: {appendfsync: always}", "use persistence.fsync"),
        ("users: {shop: {role: app, pass: x}}", "use users.NAME.password"),
        ("settings: {replicas: 2}", "replicas belongs under the top level"),
        ("settings: {maxmemory_policy: noeviction}", "did you mean maxmemory-policy?"),
        ("settings: {down-after-milliseconds: 5000}", "use sentinel.down_after"),
        ("settings: {password: x}", "use security.password"),
    ],
)
def test_on_hosts(line, words):
    assert words in hint(line)


@pytest.mark.parametrize(
    ("line", "words"),
    [
        ("image: valkey/valkey", "use kubernetes.image"),
        ("resources: {}", "resources belongs under kubernetes"),
        ("nodes: 6", "use shards and replicas"),
        ("persistence: {size: 8Gi}", "use kubernetes.storage"),
        ("existingSecret: mine", "use security.password: {secret: NAME/KEY}"),
        ("kubernetes: {size: 8Gi}", "size belongs under kubernetes.storage"),
        ("kubernetes: {replicas: 2}", "replicas belongs under the top level"),
        ("kubernetes: {resources: {memory: 1Gi}}", "use kubernetes.resources.limits"),
        ("kubernetes: {storage: {storageClass: fast}}", "storageClassName"),
    ],
)
def test_in_pods(line, words):
    assert words in hint(line, PODS)


@pytest.mark.parametrize(
    ("field", "words"),
    [
        ("ip: 10.0.0.1", "use hosts[].address"),
        ("port: 7000", "use hosts[].ports"),
        ("role: master", "chooses the primaries"),
    ],
)
def test_in_a_host(field, words):
    assert words in hint(f"hosts: [{{name: h1, {field}}}]", "")


@pytest.mark.parametrize("name", ["colour", "owner", "tags", "comment", "environment", "region"])
def test_a_distant_spelling_is_no_guess(name):
    assert hint(f"{name}: 1") == "remove it"


def is_in_the_spec(path):
    *above, last = path.replace("[]", ".*").replace("NAME", "*").split(".")
    if above == ["settings"]:
        return last == "rename-command" or tables("valkey")[-1].get(last) is not None
    return last in fields_at(tuple(above))


@pytest.mark.parametrize("synonym", synonyms(), ids=lambda synonym: f"{synonym.under}-{synonym.field}")
def test_each_synonym_leads_to_fields_that_exist(synonym):
    paths = {synonym.field, *re.findall(r"\w+\.[\w.]+", synonym.pods)} - {""}
    assert [path for path in paths if not is_in_the_spec(path)] == []
    named = (place for place in sections() if synonym.under in place and place != ("hosts",))
    place = next(named) if synonym.under else ()
    for name in (*synonym.names, *synonym.charts):
        assert name not in fields_at(place)
        assert hint_for(place, name, in_pods=False) == synonym.hint(in_pods=False), name


@pytest.mark.parametrize(
    ("count", "words"), [(1, "write  mode: standalone"), (3, "write  mode: sentinel"), (5, "1 more: add hosts")]
)
def test_few_hosts_without_a_mode_lead_to_the_mode(count, words):
    hosts = ", ".join(f"{{name: h{n}, address: 10.0.0.{n}}}" for n in range(1, count + 1))
    (problem,) = problems(f"name: cache\nengine: valkey\nsecurity: {{open: true}}\nhosts: [{hosts}]")
    assert words in problem.hint


@pytest.mark.parametrize(("value", "codes"), [("512", ["maxmemory-tiny"]), ("512mb", []), ("0", []), ("536870912", [])])
def test_maxmemory_without_a_unit(value, codes):
    _, warnings = loads(
        f"{HEAD}{HOSTS}security: {{password: {{env: A}}}}\nsettings: {{maxmemory: {value}}}", passwords=False
    )
    assert [warning.code for warning in warnings] == codes


@pytest.mark.parametrize("hosts", ["[10.0.0.1]", "10.0.0.1", "{name: h1, address: 10.0.0.1}"])
def test_hosts_in_another_form_are_shown_the_form(hosts):
    (problem,) = (one for one in problems(f"{HEAD}hosts: {hosts}") if one.path.startswith("hosts"))
    assert problem.hint.endswith("- {name: cache-1, address: 10.0.0.11}")


@pytest.mark.parametrize("shift", [-1, 1, 2, 4])
@pytest.mark.parametrize(
    ("lines", "moved"),
    [
        (["  - name: h1", "    address: 10.0.0.1"], 1),
        (["  - name: h1", "    address: 10.0.0.1", "    zone: a"], 2),
        (["  - name: h1", "    address: 10.0.0.1", "  - name: h2"], 2),
        (["  - {name: h1, address: 10.0.0.1}", "  - {name: h2, address: 10.0.0.2}"], 1),
    ],
)
def test_a_wrong_indentation_is_reported_at_its_line(lines, moved, shift):
    right = len(lines[moved]) - len(lines[moved].lstrip())
    wrong = " " * (right + shift) + lines[moved].lstrip()
    (problem,) = problems("\n".join(["hosts:", *lines[:moved], wrong, HEAD]))
    assert problem.line == moved + 2
    assert "indentation" in problem.hint
