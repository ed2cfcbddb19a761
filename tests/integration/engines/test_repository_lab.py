"""`engine.repository` on hosts with apt and with dnf, against signed repositories that the tests serve."""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest
from tests.kit.hosts.packaged_cluster import APT_PIN, DNF_PIN, Cluster, text_of
from tests.kit.lab import Lab, LabHost
from tests.kit.lab.maker_sites import AptRepository, Signer, architecture, signers
from tests.kit.lab.rpms import ARCH, RpmRepository, add_repository, served
from tests.kit.lab.stand_in import pose

pytestmark = [pytest.mark.lab, pytest.mark.timeout(1200)]

OLD, NEW = "6:7.0.20-1rl1~bookworm1", "6:7.0.21-1rl1~bookworm1"


@pytest.fixture(scope="module")
def keys() -> Iterator[list[Signer]]:
    if not shutil.which("gpg-agent"):
        pytest.skip("signed repositories need gnupg")
    with signers("maker", "stranger") as made:
        yield made


def redis_site(site: Path, key: str) -> AptRepository:
    (site / "keys").mkdir(parents=True)
    (site / "keys/deb").write_text(key)
    return AptRepository(site / "deb", "bookworm")


@pytest.mark.long
def test_redis_by_apt_is_planned_deployed_upgraded_and_removed(lab: Lab, tmp_path: Path, keys: list[Signer]) -> None:
    maker, site = keys[0], tmp_path / "site"
    repository = redis_site(site, maker.public)
    repository.engine("redis", OLD)
    repository.package("redis-sentinel", OLD, f"redis-tools (= {OLD})")
    repository.package("libjemalloc2", "9:9")  # Redis needs it, and it must come from Debian
    repository.publish(maker)
    cluster = Cluster(tmp_path, lab.fresh(1)[0])
    cluster.shell("rm -r /var/lib/apt/lists/*")  # as in a cloud image
    with served(site, cluster.host) as url:
        mirror = {"name": "redis", "url": url, "fingerprint": maker.fingerprint}
        cluster.want("redis", "7.0", **mirror)
        before = cluster.files()
        assert f"install redis-server redis-tools {OLD} from {url}/deb" in text_of(cluster.verb("plan", "--full"))
        assert cluster.files() == before
        cluster.deploy()
        assert cluster.running("redis_version") == {"7.0.20"}
        assert cluster.shell("dpkg-query -W -f '${Version}' libjemalloc2") != "9:9"
        assert cluster.shell("systemctl is-active redis-server; true") == "inactive"

        site.rename(tmp_path / "away")
        assert cluster.deploy().changed_nothing
        cluster.shell(f"sed -i s/1001/100/ {APT_PIN}")
        drift = cluster.verb("drift", "--hosts")
        assert drift.code == 1, drift
        assert APT_PIN in drift.out
        (tmp_path / "away").rename(site)

        cluster.keys().set("kept", "yes")
        cluster.shell(f"/usr/lib/apt/apt-helper download-file {url}/deb/pool/2.deb /run/s.deb && dpkg -i /run/s.deb")
        repository.engine("redis", NEW)
        repository.package("redis-sentinel", NEW, f"redis-tools (= {NEW})")
        repository.publish(maker)
        cluster.want("redis", ">=7.0.21", **mirror)
        cluster.deploy()
    assert cluster.running("redis_version") == {"7.0.21"}
    assert cluster.keys().get("kept") == "yes"
    names = "redis-server redis-tools redis-sentinel"
    assert cluster.shell(f"dpkg-query -W -f '${{Version}} ' {names}").split() == [NEW] * 3
    assert cluster.shell(f"apt-cache policy {names}").count(f"*** {NEW} 1001") == 3
    cluster.remove()
    assert not cluster.has(APT_PIN)
    assert cluster.shell(f"grep -rlF {url} /etc; true") == ""


@pytest.mark.long
def test_the_plan_refuses_what_apt_could_not_install_safely(lab: Lab, tmp_path: Path, keys: list[Signer]) -> None:
    (maker, stranger), site = keys, tmp_path / "site"
    repository = redis_site(site, stranger.public)
    repository.package("redis-server", "6:8.2.1-1", "libmissing")
    repository.package("redis-tools", "6:8.2.1-1")
    repository.package("libmissing", "1")
    repository.publish(stranger)
    cluster = Cluster(tmp_path, lab.fresh(1)[0])
    cluster.shell("""echo 'Acquire::AllowInsecureRepositories "true";' >/etc/apt/apt.conf.d/99careless""")
    before = cluster.files()
    with served(site, cluster.host) as url:
        mirror = {"name": "redis", "url": url, "fingerprint": maker.fingerprint}
        cluster.want("redis", "8.2", **mirror)
        cluster.refused("repository-key-differs", stranger.fingerprint, maker.fingerprint)
        (site / "keys/deb").write_text(maker.public + stranger.public)
        deploy = cluster.verb("deploy")
        assert deploy.code == 4, deploy
        assert "[repository-key-differs]" in deploy.err
        (site / "keys/deb").write_text(maker.public)
        cluster.refused("repository-unsigned", stranger.fingerprint[-16:])
        repository.publish(maker)
        cluster.refused("repository-uninstallable", "libmissing")
        cluster.want("redis", "8.4", **mirror)
        cluster.refused("engine-not-offered", "offers redis-server 8.2.1")
        shutil.rmtree(site / "deb")
        cluster.refused("repository-unreadable", f"{url}/deb bookworm main", "Release file")
    assert cluster.files() == before


@pytest.mark.long
def test_valkey_by_apt_and_ansible_has_a_repository_a_series(lab: Lab, tmp_path: Path, keys: list[Signer]) -> None:
    maker, site = keys[0], tmp_path / "site"
    for version in ("7.2.9", "8.0.9"):
        repository = AptRepository(site / f"valkey-{version[:3]}/deb/ubuntu2404", f"{architecture()}/")
        repository.engine("valkey", f"{version}-1.noble")
        repository.publish(maker)
    (site / "GPG-KEY-valkey.asc").write_text(maker.public)
    cluster = Cluster(tmp_path, lab.fresh(1, "stand-in")[0])
    pose(cluster.host, "ubuntu-24.04")
    with served(site, cluster.host) as url:
        for version in ("7.2.9", "8.0.9"):
            cluster.want("valkey", version[:3], name="valkey", url=url, fingerprint=maker.fingerprint)
            played = cluster.play(timeout=900)
            assert played.code == 0, played
            assert cluster.running("valkey_version") == {version}
    assert cluster.play().changed_nothing
    assert cluster.deploy().changed_nothing


@pytest.mark.long
def test_a_running_cluster_moves_to_an_own_repository_and_back(lab: Lab, tmp_path: Path, keys: list[Signer]) -> None:
    maker, site = keys[0], tmp_path / "site"
    repository = AptRepository(site / "debian12", "./")
    repository.engine("redis", OLD)
    repository.package("redis-server", "6:8.2.1-1")
    repository.publish(maker)
    cluster = Cluster(tmp_path, lab.fresh(1)[0])
    (cluster.directory / "key.asc").write_text(maker.public)
    cluster.want("redis", "any")
    cluster.deploy()
    with served(site, cluster.host) as url:
        cluster.want("redis", "any", url=f"{url}/{{system}}", suite="./", key="key.asc", fingerprint=maker.fingerprint)
        cluster.deploy()
        assert cluster.running("redis_version") == {"7.0.20"}
        processes = cluster.running("process_id")
        cluster.shell(f"rm {APT_PIN}")
        cluster.deploy()
        assert cluster.has(APT_PIN)
    cluster.want("redis", "any")
    cluster.deploy()
    assert not cluster.has(APT_PIN)
    assert cluster.running("process_id") == processes


def host_with_dnf(lab: Lab, system: str) -> LabHost:
    (host,) = lab.fresh(1, "stand-in")
    host.exec("apt-get install -qy --no-install-recommends curl", timeout=300)
    pose(host, system)
    return host


@pytest.mark.long
def test_valkey_by_dnf_is_planned_deployed_upgraded_and_removed(lab: Lab, tmp_path: Path) -> None:
    site = tmp_path / "site"
    repository, appstream = RpmRepository(site / f"valkey-8.0/rpm/rocky9/{ARCH}"), RpmRepository(site / "appstream")
    repository.engine("valkey", "8.0.7")
    repository.package("shell", "9")
    repository.publish()
    appstream.package("valkey", "8.1.0")
    appstream.publish()
    shutil.copy(repository.key, site / "GPG-KEY-valkey.asc")
    cluster = Cluster(tmp_path, host_with_dnf(lab, "rocky-9"))
    with served(site, cluster.host) as url:
        add_repository(cluster.host, "appstream", f"{url}/appstream")
        cluster.shell(f"curl -so /run/key {url}/appstream/key.asc && rpm --import /run/key")
        mirror = {"name": "valkey", "url": url, "fingerprint": repository.fingerprint}
        cluster.want("valkey", "8.0", **mirror)
        before = cluster.files()
        assert f"install valkey 8.0.7-1.el9 from {url}" in text_of(cluster.verb("plan", "--full"))
        assert cluster.files() == before
        cluster.deploy()
        assert cluster.running("valkey_version") == {"8.0.7"}
        cluster.keys().set("kept", "yes")

        shutil.copy(appstream.package("valkey", "8.0.8"), repository.directory)  # the host trusts its key
        repository.engine("valkey", "8.0.9")
        repository.publish()
        cluster.shell("dnf -qy --refresh upgrade")
        assert cluster.shell("rpm -q --qf '%{VERSION} ' valkey shell").split() == ["8.0.7", "1"]
        assert cluster.deploy().changed_nothing
        cluster.want("valkey", "8.0.8", **mirror)
        cluster.refused("repository-unsigned", "valkey-8.0.8")
        cluster.want("valkey", ">=8.0.9,<8.1", **mirror)
        cluster.deploy()
    assert cluster.running("valkey_version") == {"8.0.9"}
    assert cluster.keys().get("kept") == "yes"
    assert repository.fingerprint[-8:].lower() not in cluster.shell("rpm -q gpg-pubkey")
    assert cluster.has(DNF_PIN)
    cluster.remove()
    assert not cluster.has(DNF_PIN)


@pytest.mark.long
def test_redis_by_dnf_wins_over_a_module_stream_and_respects_excludes(lab: Lab, tmp_path: Path) -> None:
    site = tmp_path / "site"
    repository, appstream = RpmRepository(site / "rpm/rockylinux9"), RpmRepository(site / "appstream")
    repository.engine("redis", "7.0.20", "1")
    repository.publish()
    appstream.package("redis", "7.2.7", stream="7")
    appstream.package("other", "1")
    appstream.publish()
    (site / "keys").mkdir()
    cluster = Cluster(tmp_path, host_with_dnf(lab, "alma-9"))
    with served(site, cluster.host) as url:
        add_repository(cluster.host, "appstream", f"{url}/appstream")
        cluster.shell("dnf -qy module enable redis:7")
        cluster.want("redis", "any", name="redis", url=url, fingerprint=repository.fingerprint)
        cluster.refused("repository-unreadable", f"{url}/keys/rpm", "404")
        shutil.copy(appstream.key, site / "keys/rpm")
        cluster.refused("repository-key-differs", appstream.fingerprint)
        shutil.copy(repository.key, site / "keys/rpm")
        cluster.shell("echo 'exclude=redis*' >>/etc/dnf/dnf.conf")
        cluster.refused("package-pinned", "exclude")
        cluster.shell("sed -i /^exclude/d /etc/dnf/dnf.conf")
        cluster.deploy()
        cluster.shell("dnf -qy --refresh upgrade && dnf -qy install other")  # no key is imported yet
        assert cluster.shell("rpm -q --qf '%{VERSION}' redis") == "7.0.20"
        assert cluster.deploy().changed_nothing
    cluster.want("redis", "any")
    cluster.deploy()
    assert not cluster.has(DNF_PIN)
