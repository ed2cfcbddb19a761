"""The table of releases, and the line about the security fixes that a server lacks."""

import tomllib
from dataclasses import replace

import pytest
import yaml
from tests.kit.fake_cluster.cluster import FakeCluster
from tests.kit.projects.environments import ROOT
from tests.kit.simulation.strategies import topology

from shardwright.engines import Version, VersionRange, is_known_series, newest_advisory
from shardwright.engines.advisories import fixed_patch, known_faults
from shardwright.engines.releases import PRODUCTS, release_data, released
from shardwright.members.run_context import RunContext
from shardwright.modes.cluster.control.run import form_and_verify
from shardwright.spec.load import loads


@pytest.mark.parametrize(
    ("engine", "in_a_cluster", "alone"),
    [
        ("redis 7.0.15", "7.2.17", "7.2.16"),
        ("redis 7.2.15", "7.2.17", "7.2.16"),
        ("redis 8.0.6", "8.2.11", "8.2.10"),
        ("redis 8.8.4", "8.8.6", "8.8.6"),
        ("redis 8.10.2", "8.10.5", "8.10.5"),
        ("redis 8.6.7", "8.6.8", None),
        ("redis 7.4.12", None, None),
        ("redis 8.12.0", None, None),
        ("valkey 7.2.16", "7.2.17", "7.2.17"),
        ("valkey 7.2.17", None, None),
        ("valkey 8.1.1", "8.1.13", "8.1.13"),
        ("valkey 8.1.13", None, None),
        ("valkey 9.1.2", "9.1.5", "9.1.5"),
        ("valkey 9.2.0-rc1", "9.2.2", "9.2.2"),
        ("valkey 10.0.0", None, None),
        ("keydb 6.3.4", None, None),
    ],
)
def test_an_advisory_names_the_nearest_version_with_all_fixes(engine, in_a_cluster, alone):
    product, version = engine.split()
    found = [newest_advisory(product, Version.parse(version), cluster=cluster) for cluster in (True, False)]
    assert [advisory and str(advisory.fixed) for advisory in found] == [in_a_cluster, alone]


@pytest.mark.parametrize(
    ("engine", "wanted", "in_a_cluster", "alone"),
    [
        ("valkey 9.1.2", "any", "9.1.5", "9.1.5"),
        ("valkey 9.1.2", "9.1", "9.1.5", "9.1.5"),
        ("valkey 9.1.2", "9.1.2", None, None),
        ("valkey 9.1.2", "<9.1.5", "9.1.4", "9.1.4"),
        ("valkey 9.1.5", "any", None, None),
        ("redis 8.8.0", "8.8", "8.8.6", "8.8.6"),
        ("redis 8.6.7", "8.6", "8.6.8", None),
        ("redis 7.0.15", "any", None, None),
        ("redis 8.0.6", "any", None, None),
        ("keydb 6.3.4", "any", None, None),
    ],
)
def test_a_fixed_patch_is_of_the_same_series_and_in_the_wanted_range(engine, wanted, in_a_cluster, alone):
    product, version = engine.split()
    for cluster, expected in ((True, in_a_cluster), (False, alone)):
        patch = fixed_patch(product, Version.parse(version), VersionRange.parse(wanted), cluster=cluster)
        assert (patch and str(patch)) == expected


@pytest.mark.parametrize("product", PRODUCTS)
def test_the_rows_are_in_order_and_have_a_source(product):
    series = [(one.number, one.format, not one.known) for one in released(product)]
    assert all([*column] == sorted(column) for column in zip(*series, strict=True))
    last = {}
    for row in release_data()[product]["advisories"]:
        fixed = [*map(Version.parse, row["fixed"])]
        assert row["source"]
        assert fixed == sorted(fixed)
        assert all(last.get(one.series, Version(0, 0)) < one for one in fixed)
        last |= {one.series: one for one in fixed}


@pytest.mark.parametrize("product", PRODUCTS)
def test_the_default_image_of_the_chart_has_all_fixes_in_the_table(product):
    image = yaml.safe_load((ROOT / "charts/shardwright/default-images.yaml").read_text())[product]
    version = Version.parse(image.rpartition(":")[2])
    last_fixes = [Version.parse(fix) for row in release_data()[product]["advisories"][-2:] for fix in row["fixed"]]
    assert version.series in [fix.series for fix in last_fixes], "the makers must still fix its series"
    assert newest_advisory(product, version, cluster=True) is None
    assert known_faults(product, version) == []
    assert is_known_series(product, version)


@pytest.mark.parametrize("engine", ["redis 8.12.0", "redis 9.0.0", "valkey 9.2.2", "valkey 10.0.0", "keydb 6.3.4"])
def test_a_listed_format_does_not_make_the_types_of_a_series_known(engine):
    product, version = engine.split()
    assert not is_known_series(product, Version.parse(version))


def insecure(version, code="version-insecure", **fields):
    wanted = replace(topology(shards=3, replicas=1), **fields)
    cluster = FakeCluster.of(wanted, seed=1, version=version)
    report = form_and_verify(wanted, RunContext(cluster.transport(), cluster.clock, cluster.prober())).report
    assert report.healthy
    return [(finding.message, finding.hint) for finding in report.findings if finding.code == code]


def test_a_run_warns_once_of_a_fault_of_its_version():
    ((message, hint),) = insecure("8.8.0", "version-faulty", product="redis")
    assert ("can't load" in message, "MAXLEN" in hint) == (True, True)
    assert insecure("9.1.2", "version-faulty") == []


def test_a_run_says_it_in_one_line_and_only_where_it_is_true():
    ((bundled, hint),) = insecure("9.1.2", bundled=True)
    assert ("get 9.1.5 with engine.repository" in bundled, "backported" in bundled, hint) == (True, False, "")
    ((packaged, _),) = insecure("9.1.2")
    assert "backported" in packaged
    assert insecure("9.1.5") == insecure("10.0.0") == []


@pytest.mark.parametrize(
    ("engine", "bundled"), [("bundled", True), ("valkey", False), ("{product: bundled, bundle: own.tar.gz}", False)]
)
def test_only_our_own_bundle_is_called_bundled(engine, bundled, tmp_path):
    (tmp_path / "own.tar.gz").touch()
    text = f"name: x\nengine: {engine}\nmode: standalone\nhosts: [{{name: a, address: 127.0.0.1, connect: '@local'}}]\n"
    assert loads(text, directory=tmp_path)[0].runs_bundled_engine is bundled


def test_the_manual_says_which_fixes_the_bundled_engine_lacks():
    lock = tomllib.loads((ROOT / "requirements/engine.toml").read_text())
    (version,) = [path.split("_")[1] for path in lock["packages"]["x86_64"] if "/valkey-server_" in path]
    advisory, page = newest_advisory("valkey", Version.parse(version), cluster=True), ROOT / "docs/hosts/engines.md"
    claim = "lacks the newer security fixes" + (f", up to those of {advisory.month}" if advisory else "")
    assert (claim in page.read_text()) is bool(advisory)
