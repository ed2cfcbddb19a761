"""One place has backups of several deployments with the same name: which one a restore takes, and which ones stay."""

from __future__ import annotations

import json
from dataclasses import replace
from pathlib import Path

import pytest
from tests.kit.backups.written_sets import write_set
from tests.kit.projects.certificates import openssl

from shardwright.app.backup.chosen_set import chosen_set
from shardwright.app.backup.freshness import observe
from shardwright.app.backup.last_with_data import last_with_data
from shardwright.app.backup.old_sets import OldSets
from shardwright.app.backup.owner import owner_without_session
from shardwright.app.environment import load, read
from shardwright.app.options.parse_request import parse_request
from shardwright.app.session import Session
from shardwright.backups.control.backup_directory import interrupted_set, read_set
from shardwright.backups.control.store import delete_backup
from shardwright.errors import PlanError
from shardwright.model.backup_owner import Owner
from shardwright.model.progress import no_progress
from shardwright.model.run import Command


def hosts(*numbers: int, file: str = "hosts/all.py") -> Owner:
    return Owner("cache", {f"host-{n}:6379": f"192.0.2.{n}:6379" for n in numbers}, file)


OWNERS = {
    "production": hosts(1, 2, 3),
    "grown": hosts(1, 2, 3, 4, 5, 6, 7),
    "replaced": hosts(2, 3, 4),
    "replaced-again": hosts(3, 4, 5),
    "in-subdirectory": hosts(1, 2, 3, file="all.py"),
    "same-addresses": hosts(1, 2, 3, file="hosts/small.py"),
    "staging": hosts(11, 12, 13),
    "got-a-host": hosts(1, 12, 13),
    "new": hosts(21, 22, 23),
    "pods": Owner("cache", namespace="redis", kubernetes="a"),
    "other-namespace": Owner("cache", namespace="staging", kubernetes="a"),
    "other-kubernetes": Owner("cache", namespace="redis", kubernetes="b"),
    "openshift": Owner("cache", namespace="redis", kubernetes="a", signer="s"),
    "renewed": Owner("cache", namespace="redis", kubernetes="c", signer="s"),
    "other-openshift": Owner("cache", namespace="redis", kubernetes="b", signer="t"),
    "no-login": Owner("cache", namespace="redis"),
}
STORED = """{"digest": "0", "servers": {"host-1:6379": "192.0.2.1:6379"}, "hosts_file": "hosts/all.py",
"namespace": "", "kubernetes": ""}"""


def write_sets(place: Path, names: str) -> list[Path]:
    """One set a day for each of these owners. With `old:`, it is one of version 0.4."""
    folders = []
    for day, name in enumerate(names.split(), start=10):
        owner = OWNERS[name.removeprefix("old:")]
        node = next(iter(owner.servers), "cache-0")
        folders.append(write_set(place, day, (1, 1, 1), owner=OWNERS.get(name), node=node))
    return folders


def choose(place: Path, name: str, command: Command = Command.RESTORE) -> tuple[Path, list[str]]:
    request = parse_request(command, {"from_backup": place})
    with chosen_set(place, OWNERS[name], request, no_progress) as (source, findings):
        return source.folder, [finding.code for finding in findings]


def keep_one(newest: Path) -> list[str]:
    """Do what follows a backup with `--keep 1`. Return the warnings."""
    warnings = []
    session = Session(None, None, None, warn=warnings.append)
    OldSets(session, newest.parent, read_set(newest), 1).delete()
    return warnings


@pytest.mark.parametrize(
    ("sets", "name", "index", "remark"),
    [
        ("production production staging", "production", 1, True),
        ("production staging", "grown", 0, True),
        ("staging production", "replaced", 1, False),
        ("production replaced replaced-again", "new", 2, True),
        ("other-openshift pods openshift", "renewed", 2, False),
        ("other-kubernetes pods", "openshift", 1, False),
        ("production", "pods", 0, True),
        ("pods other-namespace other-kubernetes", "pods", 0, True),
        ("old:pods pods other-namespace", "no-login", 1, True),
        ("old:production old:production", "new", 1, False),
        ("old:production production", "production", 1, False),
        ("old:production production", "new", 1, True),
    ],
)
def test_a_restore_takes(tmp_path: Path, sets: str, name: str, index: int, remark: bool) -> None:
    folders = write_sets(tmp_path, sets)
    assert choose(tmp_path, name) == (folders[index], ["backup-of-another"] if remark else [])


@pytest.mark.parametrize(
    ("sets", "name"),
    [
        ("production staging", "new"),
        ("production same-addresses", "production"),
        ("pods other-kubernetes", "no-login"),
        ("old:production staging", "production"),
        ("old:production staging", "new"),
        ("old:production old:staging", "production"),
        ("production old:production", "production"),
    ],
)
def test_a_restore_asks_and_takes_the_answer(tmp_path: Path, sets: str, name: str) -> None:
    folders = write_sets(tmp_path, sets)
    with pytest.raises(PlanError) as caught:
        choose(tmp_path, name)
    assert caught.value.code == "backup-ambiguous"
    for folder in folders:
        assert str(folder) in caught.value.message
        assert choose(folder, name) == (folder, [])


@pytest.mark.parametrize("other", ["staging", "old:staging", "same-addresses"])
def test_drills_hints_and_metrics_use_the_own_backup(tmp_path: Path, other: str) -> None:
    own, _ = write_sets(tmp_path, f"production {other}")
    assert choose(tmp_path, "production", Command.BACKUP_DRILL)[0] == own
    assert last_with_data(tmp_path, OWNERS["production"]).name == own.name
    assert observe(OWNERS["production"], tmp_path).backup == own.name


def test_an_empty_staging_has_not_lost_the_keys_of_production(tmp_path: Path) -> None:
    write_sets(tmp_path, "production")
    empty = write_set(tmp_path, 20, (0, 0, 0), owner=OWNERS["staging"])
    assert (choose(tmp_path, "staging"), keep_one(empty)) == ((empty, []), [])


@pytest.mark.parametrize(
    ("sets", "left"),
    [
        ("production staging staging", [0, 2]),
        ("production got-a-host", [0, 1]),
        ("production same-addresses", [0, 1]),
        ("production grown in-subdirectory", [2]),
        ("production replaced replaced-again", [2]),
        ("pods other-namespace other-kubernetes production pods", [1, 2, 3, 4]),
        ("pods no-login no-login", [0, 2]),
        ("other-kubernetes pods no-login openshift other-openshift renewed", [0, 2, 4, 5]),
    ],
)
def test_keep_deletes_only_own_backups(tmp_path: Path, sets: str, left: list[int]) -> None:
    folders = write_sets(tmp_path, sets)
    keep_one(folders[-1])
    assert sorted(tmp_path.iterdir()) == [folders[index] for index in left]


def test_a_backup_without_an_owner_stays_until_the_user_deletes_it(tmp_path: Path) -> None:
    old, newest = write_sets(tmp_path, "old:production production")
    (warning,) = keep_one(newest)
    assert warning.endswith(f"shardwright backup delete {old}")
    delete_backup(old)
    assert keep_one(newest) == []


def test_the_running_backup_of_another_is_neither_resumed_nor_deleted(tmp_path: Path) -> None:
    own = tmp_path / OWNERS["staging"].set_name("20260109T235958Z")
    running = tmp_path / OWNERS["production"].set_name("20260109T235959Z")
    abandoned = tmp_path / OWNERS["production"].set_name("20260101T000000Z")
    for folder in (own, running, abandoned):
        folder.mkdir()
    assert interrupted_set(tmp_path, OWNERS["staging"]) == own
    (newest,) = write_sets(tmp_path, "staging")
    keep_one(newest)
    assert sorted(tmp_path.iterdir()) == [running, newest]


def test_the_last_backup_of_a_deployment_is_not_deleted_for_that_of_another(tmp_path: Path) -> None:
    last, _ = write_sets(tmp_path, "production staging")
    with pytest.raises(PlanError, match="no newer good backup"):
        delete_backup(last)


def test_the_stored_forms_are_read(tmp_path: Path) -> None:
    manifest = write_set(tmp_path, 1, (1, 1, 1)) / "manifest.json"
    manifest.write_text(json.dumps(json.loads(manifest.read_text()) | {"deployment": json.loads(STORED)}))
    assert read_set(manifest.parent).owner == hosts(1)
    record, drill = tmp_path / "cache.drill.json", '"ended": 5, "seconds": 1, "failure": ""'
    record.write_text(f'{{{drill}, "keys": 7}}')
    assert observe(hosts(1), tmp_path).drill.keys == 7
    other = f'{{{drill}, "keys": 8, "deployment": {STORED.replace("2.1:", "2.2:")}}}'
    record.write_text(f'{{{drill}, "keys": 7, "deployment": {STORED}, "others": [{other}]}}')
    assert [observe(hosts(number), tmp_path).drill.keys for number in (1, 2, 3)] == [7, 8, 0]


def test_a_drill_without_a_login_knows_its_kubernetes_by_a_variable(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    pods = {"image": "valkey:9", "namespace": "redis", "kubeconfig": str(tmp_path / "missing")}
    spec = {"name": "cache", "engine": "valkey", "platform": "kubernetes", "shards": 3, "kubernetes": pods}
    environment = read(spec | {"security": {"password": {"env": "PASSWORD"}}}, passwords=False)
    assert owner_without_session(environment) == OWNERS["no-login"]
    monkeypatch.setenv("SHARDWRIGHT_KUBERNETES_CA", "abc\n")
    assert owner_without_session(environment) == replace(OWNERS["pods"], kubernetes="ba7816bf8f01")


@pytest.mark.parametrize(
    ("first", "same"), [("/OU=openshift/CN=kube-apiserver-lb-signer", True), ("/O=Example/CN=Company Root", False)]
)
def test_only_on_openshift_the_first_certificate_tells_the_cluster(tmp_path, monkeypatch, first, same):
    def certificate(subject):
        return openssl("req", "-x509", "-newkey", "ed25519", "-nodes", "-keyout", tmp_path / "key", "-subj", subject)

    def owner(bundle):
        monkeypatch.setenv("SHARDWRIGHT_KUBERNETES_CA", bundle)
        pods = {"image": "valkey:9", "namespace": "redis"}
        spec = {"name": "cache", "engine": "valkey", "platform": "kubernetes", "kubernetes": pods}
        return owner_without_session(read(spec | {"security": {"open": True}}))

    signer, ingress = certificate(first), certificate("/CN=*.apps.example.com")
    assert owner(signer + ingress).matches(owner(signer + certificate("/CN=*.apps.example.com"))) == same
    assert not owner(signer + ingress).matches(owner(certificate(first) + ingress))


@pytest.mark.parametrize(("folder", "top"), [("inventories/staging", "inventories"), ("redis/staging", ".git")])
def test_the_owner_is_the_same_from_any_directory_and_checkout(tmp_path, monkeypatch, folder, top):
    files = set()
    for checkout in (tmp_path / "build-1", tmp_path / "build-2"):
        (checkout / top).mkdir(parents=True)
        spec = checkout / folder / "cluster.yml"
        spec.parent.mkdir(parents=True)
        spec.write_text(
            "name: cache\nengine: valkey\nmode: standalone\nhosts: [{name: one, address: 127.0.0.1, connect: '@local'}]\n"
        )
        for directory in (tmp_path, checkout, spec.parent):
            monkeypatch.chdir(directory)
            files.add(owner_without_session(load(spec)).file)
    assert files == {f"{folder}/cluster.yml"}
