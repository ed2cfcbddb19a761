"""Every edit of `cluster.yml` is carried out with all keys, or refused before the first change, with steps that work.

`tests/kit/projects/ways_back.py` has a case for each field of the schema,
and `tests/kit/projects/edits.py` follows the refusals.
"""

from __future__ import annotations

import os
import random
from itertools import combinations

import pytest
from tests.kit.ports import block
from tests.kit.projects.edits import DEPLOY, KEYS, UNUSABLE, Edited, provide, reasons
from tests.kit.projects.ways_back import HERE, OF_A_CLUSTER, OF_SENTINELS, WITH_SENTINELS, document, env, values, way

pytestmark = [pytest.mark.engine, pytest.mark.timeout(1200)]

ALONE = document(HERE, {"mode": "standalone", "hosts.0.instances": 1})
THREE_SHARDS = document(HERE, {"replicas": 0, "hosts.0.instances": 3})
TO_A_CLUSTER = {"mode": "cluster", "replicas": 0, "hosts.0.instances": 3}


@pytest.fixture
def edited(tmp_path):
    with block(20) as ports:
        deployment = Edited(tmp_path, ports[0])
        yield deployment
        deployment.end()


@pytest.mark.covers("a renamed host, another mode, refused edits")
def test_a_host_is_renamed(edited):
    edited.begin(ALONE)
    pids = edited.pids()
    assert edited.edit(document(ALONE, {"hosts.0.name": "here.fra"})) == set()
    assert edited.pids() == pids
    edited.stop()
    assert edited.edit(ALONE) == set()


@pytest.mark.long
@pytest.mark.parametrize(
    ("change", "code"), [({"port": 1}, "ports-moved"), ({"paths.data": "./base/one"}, "data-path-changed")]
)
def test_a_renamed_host_does_not_start_empty_beside_its_data(edited, change, code):
    edited.begin(ALONE)
    edited.stop()
    assert edited.edit(document(ALONE, change, {"hosts.0.name": "here.fra"})) == {code}


@pytest.mark.long
def test_all_reasons_come_at_once(edited):
    edited.begin(ALONE)
    moved = document(ALONE, {"paths.run": "./base/other", "security.password": env("B")})
    assert reasons(edited.attempt(moved)) == {"layout-changed", "password-refused"}
    harmful = document(ALONE, {"settings.databases": 32, "persistence.aof": False})
    assert edited.edit(harmful) == {"hazard-not-allowed", "restarts-without-replica", "shortens-durability"}


@pytest.mark.long
def test_stopped_sentinels_become_a_cluster_by_a_backup(edited):
    edited.begin(WITH_SENTINELS)
    cluster = document(WITH_SENTINELS, TO_A_CLUSTER)
    assert reasons(edited.attempt(cluster)) == {"layout-changed"}
    edited.write(WITH_SENTINELS)
    edited.stop()
    assert edited.edit(cluster) == {"layout-changed"}


@pytest.mark.long
def test_the_revert_of_a_growth_is_refused_first_with_the_way_to_shrink(edited):
    rotation = {"security.password": env("B"), "security.previous": env("A")}
    grown = document(THREE_SHARDS, rotation, {"hosts.0.instances": 4, "shards": 4})
    edited.begin(grown)
    printed = edited.attempt(THREE_SHARDS)
    assert reasons(printed) == {"belongs-to-another-cluster"}
    assert "lower shards or replicas" in printed
    edited.deploy(document(grown, {"shards": 3}))
    back = {"security.retired": env("B")}
    assert edited.edit(document(THREE_SHARDS, back)) == set()


@pytest.mark.long
def test_a_growth_asks_for_its_consents_before_it_installs_a_server(edited):
    edited.begin(THREE_SHARDS)
    grown = document(THREE_SHARDS, {"hosts.0.instances": 7, "shards": 7, "settings.tcp-backlog": 100})
    assert reasons(edited.attempt(grown)) == {"hazard-not-allowed", "moves-most-slots", "restarts-without-replica"}


@pytest.mark.long
@pytest.mark.parametrize(
    ("good", "growth", "hazard"),
    [
        (THREE_SHARDS, {"hosts.0.instances": 7, "shards": 7}, "moves-most-slots"),
        (THREE_SHARDS, {"hosts.0.instances": 6, "replicas": 1, "settings.tcp-backlog": 100}, ""),
        (ALONE, {"mode": "sentinel", "hosts.0.instances": 3, "settings.tcp-backlog": 100}, ""),
        (
            ALONE,
            {"mode": "sentinel", "hosts.0.instances": 3, "settings.tcp-backlog": 100}
            | {"settings.min-replicas-to-write": 2},
            "pauses-writes",
        ),
    ],
    ids=["shards", "replicas", "sentinels", "all-replicas-needed"],
)
def test_a_growth_needs_only_the_consents_that_it_asks_for_first(edited, good, growth, hazard):
    edited.begin(good)
    assert edited.edit(document(good, growth)) == ({"hazard-not-allowed", hazard} if hazard else set())


@pytest.mark.long
def test_the_disk_of_a_namesake_is_neither_started_nor_deleted(edited):
    edited.begin(THREE_SHARDS)
    edited.stop()
    data = edited.directory / "base/data/back"
    production = data.rename(edited.directory / "production")
    edited.begin(THREE_SHARDS)
    edited.stop()
    disk = data / str(edited.first_port)
    own = disk.rename(edited.directory / "own")
    (production / disk.name).rename(disk)
    assert "opens-foreign-data" in reasons(edited.attempt(THREE_SHARDS))
    code, printed = edited.types("shardwright remove . --delete-data back")
    assert (code, "opens-foreign-data" in reasons(printed)) == (4, True)
    disk.rename(production / disk.name)
    own.rename(disk)
    assert edited.edit(THREE_SHARDS) == set()


# --- each field, and pairs of fields -----------------------------------------------------------------------------------

NOT_ON_LOOPBACK = {"announce", "passwords", "count"}
"""The first needs NAT (`test_addresses_lab.py`). The others take several deploys (`test_way_back.py`)."""
OF_A_CLUSTER_ONLY = {"mode", "ports", "bus_offset", "instances", "hostname", "TLS alone", "TLS beside"}
IN_ALL_MODES = {
    name: one for name, one in OF_A_CLUSTER.items() if name not in OF_A_CLUSTER_ONLY and "tls" not in one.good
} | {"TLS": values("tls", {}), "mode": way(TO_A_CLUSTER)}
KNOWN_TO_SENTINELS = ("mode", "name", "port", "name of a host", "address", "data", "password alone", "open", "TLS")
FORMS = {
    "alone": (ALONE, IN_ALL_MODES),
    "cluster": (HERE, OF_A_CLUSTER | {"shards": way({"shards": 4, "replicas": 0})}),
    "sentinels": (WITH_SENTINELS, {name: IN_ALL_MODES[name] for name in KNOWN_TO_SENTINELS} | OF_SENTINELS),
}
CASES = [(form, name) for form, (_, ways) in FORMS.items() for name in ways if name not in NOT_ON_LOOPBACK]
RUNNING = [case for case in CASES if case != ("sentinels", "address")]
"""The steps for that one go host by host, and there is only one host here."""
SEEN_BY_PEERS = {"cluster": ("mode", "address", "data"), "sentinels": ("mode", "password alone", "open", "TLS")}
ONE_BY_ONE = [
    (form, name) for form, name in RUNNING if form == "alone" or name not in IN_ALL_MODES or name in SEEN_BY_PEERS[form]
]
"""Each field on the fewest servers, and again where peers change the steps. `test_way_back.py` has all on a cluster."""
OF_SAVED_DATA = {
    "alone": ("mode", "address", "persistence"),
    "cluster": ("mode", "port", "bus_offset", "name of a host", "address", "data"),
    "sentinels": ("port", "name of a host", "address", "primary_name", "port of Sentinels"),
}
"""What the files of stopped servers depend on, apart from the cases that have their own tests above."""
NO_PAIRS = [
    {"name", "base", "port", "address"},
    {"open", "users", "adopted users", "exporter", "haproxy"},
    {"mode", "times", "primary_name", "haproxy", "bus_offset", "shards", "TLS beside", "port of TLS", "clients of TLS"},
    {"mode", "own certificates", "address"},
    {"port of Sentinels", "mode", "port", "name", "address", "base", "data", "haproxy"},
    {"bus_offset", "exporter", "TLS beside", "port of TLS", "clients of TLS", "own certificates"},
]
"""Two of one row make an invalid file, or describe a second deployment beside the first."""


def random_pairs(number):
    """Pairs of usable edits of different fields. Set SHARDWRIGHT_TEST_SEED for other ones."""
    pairs = []
    for (form, first), (other_form, second) in combinations(RUNNING, 2):
        if form != other_form or any({first, second} <= row for row in NO_PAIRS):
            continue
        one, other = FORMS[form][1][first], FORMS[form][1][second]
        sections = [{path.split(".")[0] for path in (*edit.steps[0], *edit.good)} for edit in (one, other)]
        is_usable = not {one.refused, other.refused} & UNUSABLE
        if is_usable and not sections[0] & sections[1] and (one.refused or other.refused):
            pairs.append((form, first, second))
    return random.Random(os.environ.get("SHARDWRIGHT_TEST_SEED", "1")).sample(pairs, number)


def begin(edited, form, *names):
    """Deploy the good file with keys. Returns it, and the file with these edits."""
    base, ways = FORMS[form]
    good = document(base, *(ways[name].good for name in names))
    changed = document(good, *(ways[name].steps[0] for name in names))
    if "one/" in str((good, changed)):
        provide(edited.directory)
    edited.begin(good)
    return good, changed


@pytest.mark.long
@pytest.mark.parametrize(("form", "name"), ONE_BY_ONE)
def test_a_field_is_changed_and_reverted(edited, form, name):
    good, changed = begin(edited, form, name)
    codes, refused = edited.edit(changed), FORMS[form][1][name].refused
    assert not refused or refused in codes
    edited.edit(good)
    assert edited.keys() == KEYS


@pytest.mark.long
@pytest.mark.parametrize(("form", "name"), [(form, name) for form, names in OF_SAVED_DATA.items() for name in names])
def test_a_field_is_changed_while_the_servers_are_stopped(edited, form, name):
    _, changed = begin(edited, form, name)
    edited.stop()
    edited.edit(changed)
    assert "nothing was changed" in edited.does(DEPLOY)


@pytest.mark.long
@pytest.mark.parametrize(("form", "first", "second"), random_pairs(5))
def test_two_fields_are_changed_at_once(edited, form, first, second):
    _, changed = begin(edited, form, first, second)
    edited.edit(changed)
    assert edited.keys() == KEYS
