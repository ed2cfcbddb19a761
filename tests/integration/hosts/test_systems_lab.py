"""Hosts that stand in for Ubuntu and the Red Hat family: real apt, dnf and rpm, with repositories that the tests sign."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
import redis
from tests.kit.hints.advice import advised
from tests.kit.hosts.other_systems import SECONDS, Fleet, fleet
from tests.kit.lab import Lab, LabHost
from tests.kit.lab.added_layers import STAND_IN, STAND_IN_DNF5
from tests.kit.lab.rpms import RpmRepository, add_repository
from tests.kit.projects.environments import CANARY, Result, client

pytestmark = [pytest.mark.lab, pytest.mark.timeout(1800)]

KEYS = {f"key-{number}": str(number) for number in range(100)}
STREAM = "1.module+el9.3.0+1+abcd"
NOWHERE = "http://127.0.0.1:9/nowhere"


def versions(made: Fleet) -> set[str]:
    """The versions that the running servers report."""
    infos = [client(host.address, port).info("server") for host in made.hosts for port in (6379, 6380)]
    return {info.get("valkey_version", info["redis_version"]) for info in infos}


def ports(host: LabHost) -> set[int]:
    return {int(line.split()[3].rpartition(":")[2]) for line in host.exec("ss -Hltn").stdout.splitlines()} - {22}


def picture(host: LabHost) -> str:
    """What a plan or a refusal must not change."""
    places = "/etc /opt /usr/bin /var/lib/apt /var/lib/dpkg /var/tmp"
    return host.exec(f"find {places} ! -type d -printf '%p %s %T@\n' | sort; rpm -qa 2>&1 | sort").stdout


def refusal(made: Fleet, code: str, *words: str) -> str:
    """Check that the plan refuses with this code and these words, and changes nothing. Returns its text."""
    before = [picture(host) for host in made.hosts]
    result = made.shardwright("plan", ".")
    text = result.out + result.err
    assert result.code == 4, result
    assert [word for word in (f"[{code}]", *words) if word not in text] == [], result
    assert [picture(host) for host in made.hosts] == before
    return text


def live_a_life(made: Fleet, deploy: Callable[[], Result], product: str, old: str, release: Callable[[], str]) -> None:
    """Deploy twice, upgrade to the version that `release` publishes, deploy again, and remove."""
    made.want(product)
    before = [picture(host) for host in made.hosts]
    plan = made.shardwright("plan", ".")
    assert f"({product.title()} {old}" in plan.out, plan
    assert "version unknown" not in plan.out, plan
    assert [picture(host) for host in made.hosts] == before

    assert (first := deploy()).code == 0, first
    assert versions(made) == {old}
    assert (second := deploy()).changed_nothing, second
    with redis.RedisCluster(made.hosts[0].address, 6379, password=CANARY, decode_responses=True) as whole:
        whole.mset_nonatomic(KEYS)

    new = release()
    made.want(f'{{product: {product}, version: "{new}"}}')
    plan = made.shardwright("plan", ".")
    assert f"({product.title()} {new})" in plan.out, plan
    assert (upgrade := deploy()).code == 0, upgrade
    assert versions(made) == {new}
    with redis.RedisCluster(made.hosts[0].address, 6379, password=CANARY, decode_responses=True) as whole:
        assert whole.mget_nonatomic(list(KEYS)) == list(KEYS.values())
    assert (again := deploy()).changed_nothing, again
    for host in made.hosts:
        assert ports(host) == {6379, 6380, 16379, 16380}
        log = host.exec(f"journalctl -q -o cat -u {product}.service -u {product}-server.service").stdout
        assert log == "", "the package has started its own service"

    assert (removal := made.run("remove", "--data", "delete_data=trial")).code == 0, removal
    for host in made.hosts:
        assert ports(host) == set()
        assert host.exec("find /etc /opt /var/lib /var/tmp -name '*shardwright*'").stdout == ""


@pytest.mark.long
def test_redis_on_rocky_9_alma_9_and_ubuntu_24_04(lab: Lab, tmp_path: Path) -> None:
    """Redis 7 is in a module stream, another package claims to replace it, and a foreign repository is dead."""
    with fleet(lab, tmp_path, "rocky-9", "alma-9", "ubuntu-24.04") as made:
        made.rpms.package("redis", "6.2.7")
        made.rpms.engine("redis", "7.0.15", STREAM, stream="7")
        made.rpms.package("valkey-compat-redis", "8.0.6", fields=["Obsoletes: redis < 7.4", "Provides: redis = 8.0.6"])
        made.rpms.publish()
        made.publish_debs("7.0.15")
        add_repository(made.hosts[0], "foreign", NOWHERE)

        def release() -> str:
            made.rpms.engine("redis", "7.0.99", STREAM, stream="7")
            made.rpms.publish()
            made.publish_debs("7.0.99")
            return "7.0.99"

        live_a_life(made, made.run, "redis", "7.0.15", release)
        assert made.hosts[0].exec("rpm -qa 'redis*' 'valkey*' --qf '%{NAME} %{VERSION}'").stdout == "redis 7.0.99"


@pytest.mark.long
def test_valkey_on_rhel_10_rocky_10_and_amazon_linux_by_ansible(lab: Lab, tmp_path: Path) -> None:
    with fleet(lab, tmp_path, "rhel-10", "rocky-10", "amazon-2023") as made:

        def release(version: str = "8.0.7") -> str:
            made.rpms.engine("valkey", version, "1.el10")
            made.rpms.publish()
            return version

        release("8.0.6")
        made.want("redis")
        refusal(made, "engine-not-offered", "dnf has no package redis", "engine: valkey, for Valkey 8.0")
        live_a_life(made, lambda: made.play(timeout=SECONDS), "valkey", "8.0.6", release)


@pytest.mark.long
def test_ubuntu_22_04_has_only_a_redis_that_is_too_old(lab: Lab, tmp_path: Path) -> None:
    with fleet(lab, tmp_path, "ubuntu-22.04") as made:
        made.publish_debs("6.0.16")
        made.want("redis")
        text = refusal(made, "engine-not-offered", "apt offers redis-server 5:6.0.16", "wanted Redis 7.0 or newer")
        assert "repository: redis}" in text
        assert "engine: bundled" not in text  # it may lack security fixes; but it must run there
        made.want("bundled")
        assert (result := made.run()).proved, result


@pytest.mark.long
def test_ubuntu_26_04_and_alma_10_must_get_engines_that_can_copy_each_other(lab: Lab, tmp_path: Path) -> None:
    with fleet(lab, tmp_path, "ubuntu-26.04", "alma-10", "alma-10") as made:
        made.publish_debs("8.0.5")
        made.rpms.package("redis", "7.2.7", "1.el10")
        made.rpms.publish()
        made.want("redis")
        text = refusal(made, "engine-older", "h1 has redis 8.0.5, and h2 gets 7.2.7, h3 gets 7.2.7", 'version: "8.2"')
        assert "engine-older" in made.play("--tags", "host", timeout=SECONDS).out, text
        made.want('{product: redis, version: "8.2"}')
        refusal(made, "engine-not-offered", "repository: redis}")


@pytest.mark.long
class TestDnf:
    """What dnf can do to us."""

    @pytest.fixture
    def made(self, lab: Lab, tmp_path: Path, request: pytest.FixtureRequest) -> Iterator[Fleet]:
        with fleet(lab, tmp_path, "rhel-9", suite=getattr(request, "param", STAND_IN)) as made:
            made.rpms.package("redis", "6.2.7")
            made.want("redis")
            yield made

    @staticmethod
    def planned(made: Fleet) -> str:
        return made.shardwright("plan", ".").out

    def test_what_keeps_a_version_back_is_named_in_the_plan(self, made: Fleet) -> None:
        (host,) = made.hosts
        for version in ("7.0.9", "7.0.15"):
            made.rpms.package("redis", version, STREAM, stream="7")
        made.rpms.publish()
        assert "install redis (Redis 7.0.15, with the module stream redis:7)" in self.planned(made)

        made.want('{product: redis, version: "8.2"}')
        refusal(made, "engine-not-offered", "dnf offers redis 7.0.15-1.module", '"8.2", repository: redis}')
        made.want("redis")

        host.exec("dnf -y module disable redis")
        host.exec(advised("package-pinned", refusal(made, "package-pinned", "module redis"), "dnf -y"))
        host.exec("dnf -y module enable redis:7; echo 'excludepkgs=redis*' >>/etc/yum.repos.d/appstream.repo")
        refusal(made, "package-pinned", "an exclude keeps dnf from installing redis 7.0.15")
        host.exec("sed -i /exclude/d /etc/yum.repos.d/appstream.repo")

        host.exec(f"dnf -y install redis-7.0.9 && dnf versionlock add redis-7.0.9-{STREAM}")
        assert "install redis (Redis 7.0.9)" in self.planned(made)
        made.want('{product: redis, version: "7.0.15"}')
        host.exec(advised("package-held", refusal(made, "package-held", "a version lock"), "dnf versionlock"))
        assert "install redis (Redis 7.0.15)" in self.planned(made)

    def test_a_dead_mirror_and_a_missing_dependency_are_quoted_in_the_plan(self, made: Fleet) -> None:
        refusal(made, "dnf-failed", "appstream", "repomd.xml")
        made.rpms.package("redis", "7.0.15", fields=["Requires: libabsent"])
        made.rpms.publish()
        refusal(made, "dnf-failed", "nothing provides libabsent")

    @pytest.mark.parametrize("made", [STAND_IN_DNF5], indirect=True)
    def test_dnf_5_names_and_installs_the_wanted_version(self, made: Fleet) -> None:
        made.rpms.package("redis", "8.0.1")
        made.rpms.engine("redis", "7.0.15")
        made.rpms.publish()
        add_repository(made.hosts[0], "foreign", NOWHERE)
        made.want('{product: redis, version: "7.0"}')
        assert (result := made.run()).proved, result
        assert "(Redis 7.0.15)" in result.out + result.err
        assert versions(made) == {"7.0.15"}

    def test_a_missing_tool_is_not_blamed_on_the_engine(self, made: Fleet) -> None:
        made.rpms.engine("redis", "7.0.15")
        made.rpms.publish()
        for host in made.hosts:
            host.exec("rm /usr/sbin/nft")
        made.want("redis\nfirewall: {clients: [0.0.0.0/0]}")
        result = made.run()
        assert ("[package-missing]" in result.err, "no package nftables" in result.err) == (True, True), result

    def test_a_package_with_another_signature_is_not_installed(self, made: Fleet, tmp_path: Path) -> None:
        package = RpmRepository(tmp_path / "stranger").package("redis", "7.0.15")
        package.rename(made.rpms.directory / package.name)
        made.rpms.publish()
        result = made.run()
        assert (result.code, "[dnf-failed]" in result.err, "GPG check FAILED" in result.err) == (5, True, True), result
        assert made.hosts[0].exec("rpm -qa redis").stdout == ""

    def test_a_held_lock_is_waited_for_and_named_and_a_package_is_not_downgraded(self, made: Fleet) -> None:
        (host,) = made.hosts
        for version in ("7.0.15", "7.0.99"):
            made.rpms.engine("redis", version)
        made.rpms.publish()
        host.exec("systemd-run --unit other sleep 1800")
        holder = host.exec("systemctl show -p MainPID --value other").stdout.strip()
        host.exec(f"mkdir -p /var/lib/dnf && printf {holder} >/var/lib/dnf/rpmdb_lock.pid")
        result = made.run("cluster", "--data", "apt_lock_wait=3")
        assert (result.code, "[dnf-locked]" in result.err, f"by {holder}" in result.err) == (5, True, True), result
        host.exec("systemctl is-active other && systemctl stop other")
        assert (result := made.run()).proved, result
        assert versions(made) == {"7.0.99"}

        assert made.run("remove", "--data", "allow=stops-servers").code == 0
        made.want('{product: redis, version: "7.0.15"}')
        refusal(made, "downgrades", "redis 7.0.99 is installed")
