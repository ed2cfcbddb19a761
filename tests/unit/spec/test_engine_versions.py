"""What `cluster.yml` may hold depends on the product and the version of its engine."""

from __future__ import annotations

import io
import json
import tarfile

import pytest

from shardwright.errors import SpecError
from shardwright.spec.load import loads

SPEC = """\
name: cache
engine: {engine}
spread: none
hosts: [{{name: here, address: 127.0.0.1, connect: "@local", instances: 6}}]
settings: {{{settings}}}
users: {{shop: {{role: none, rules: [{rules}]}}, default: {{role: none}},
  o: {{role: operator, password: {{env: O}}}}, r: {{role: replication, password: {{env: R}}}}}}
"""
OF_REDIS_8_8 = {"settings": "cluster-slot-stats-enabled: 'yes', maxmemory-policy: allkeys-lrm", "rules": "-xdelex"}
OF_NO_TABLE = {"settings": "maxmemory-soft: 1gb, maxmemory-policy: allkeys-fifo", "rules": "-xnew"}


def load(engine, directory=None, settings="", rules=""):
    return loads(SPEC.format(engine=engine, settings=settings, rules=rules), directory=directory, passwords=False)


def refusals(engine, directory=None, **fields):
    with pytest.raises(SpecError) as refused:
        load(engine, directory, **fields)
    return [(problem.code, problem.hint) for problem in refused.value.problems]


@pytest.mark.parametrize("version", ["any", "8.8", ">=8"])
def test_redis_8_8_has_its_settings_and_commands(version):
    assert load(f"{{product: redis, version: '{version}'}}", **OF_REDIS_8_8)[1] == ()


def test_snapshots_that_are_compressed_as_a_whole_are_refused_with_our_own_reason():
    with pytest.raises(SpecError, match="a format that shardwright can't read"):
        load("{product: valkey, version: '9.2'}", settings="rdbcompression: lz4")


def test_an_older_redis_is_told_which_version_has_them():
    assert refusals("{product: redis, version: '8.0'}", **OF_REDIS_8_8) == [
        ("setting-not-in-version", 'remove it, or ask for version ">=8.6"'),
        ("setting-value", 'ask for version ">=8.6", or choose another value'),
        ("rule-unknown", 'remove it, or ask for version ">=8.2"'),
    ]


@pytest.mark.parametrize(("product", "version"), [("redis", "8.10"), ("redis", ">8.8"), ("valkey", "10.0")])
def test_a_version_that_is_newer_than_the_tables_gets_warnings(product, version):
    spec, warnings = load(f"{{product: {product}, version: '{version}'}}", **OF_NO_TABLE)
    assert [warning.code for warning in warnings] == ["setting-unchecked", "setting-unchecked", "rule-unchecked"]
    assert spec.setting("maxmemory-soft", "") == "1gb"


def test_a_series_between_two_tables_may_have_what_the_later_one_has():
    _, warnings = load(
        "{product: redis, version: '8.2'}", settings="cluster-slot-stats-enabled: 'yes'", rules="-xdelex"
    )
    assert [warning.code for warning in warnings] == ["setting-unchecked"]
    assert refusals("{product: redis, version: '8.2'}", settings="maxmemory-soft: 1gb")[0][0] == "setting-unknown"


def test_it_is_still_refused_what_no_version_will_accept():
    found = refusals("{product: redis, version: '8.10'}", settings="maxmemory: 1GiB, port: 1")
    assert [code for code, _ in found] == ["setting-value", "setting-owned"]


def test_a_range_with_a_known_version_is_checked():
    found = refusals("{product: redis, version: '>=8.8'}", **OF_NO_TABLE)
    assert {code for code, _ in found} == {"setting-unknown", "setting-value", "rule-unknown"}


@pytest.fixture
def with_redis_bundle(tmp_path):
    manifest = json.dumps({"product": "redis"}).encode()
    entry = tarfile.TarInfo("manifest.json")
    entry.size = len(manifest)
    with tarfile.open(tmp_path / "b.tar.gz", "w:gz") as archive:
        archive.addfile(entry, io.BytesIO(manifest))
    return tmp_path


@pytest.mark.parametrize("product", ["bundled", "redis"])
def test_a_bundle_of_redis_is_checked_as_redis(with_redis_bundle, product):
    engine = f"{{product: {product}, bundle: b.tar.gz}}"
    spec, _ = load(engine, with_redis_bundle, rules="-xdelex")
    assert (spec.engine.product, spec.engine.from_bundle) == ("redis", True)
    found = refusals(engine, with_redis_bundle, settings="activedefrag: 'yes', log-format: json")
    assert {code for code, _ in found} == {"setting-refused-by-build", "setting-not-in-version"}


def test_a_bundle_of_redis_is_no_valkey(with_redis_bundle):
    found = refusals("{product: valkey, bundle: b.tar.gz}", with_redis_bundle)
    assert found == [("bundle-product-differs", "write product: redis, or name a bundle of valkey")]
