"""DNS names and announced addresses: what a spec makes of them, and what hosts and clients get."""

import socket

import pytest
from cryptography import x509

from shardwright.app.clients.connect import client_urls
from shardwright.app.environment import read
from shardwright.app.project.init import NewEnvironment, init
from shardwright.errors import SpecError
from shardwright.spec.inventory import Inventory, InventoryHost, Tool
from shardwright.spec.model import ServiceManager

BASE = {"name": "cache", "engine": "valkey", "replicas": 0, "spread": "none", "security": {"open": True}}
BEHIND_NAT = {"address": "10.0.0.1", "announce": "one.test"}


@pytest.fixture(autouse=True)
def records(monkeypatch, tmp_path):
    known = {"one.test": ["192.0.2.1"], "two.test": ["192.0.2.2"]}

    def getaddrinfo(name, _port):
        if name not in known:
            raise socket.gaierror(-2, "Name or service not known")
        return [(0, kind, 0, "", (address, 0)) for address in known[name] for kind in (1, 2)]

    monkeypatch.setattr(socket, "getaddrinfo", getaddrinfo)
    monkeypatch.chdir(tmp_path)
    return known


def environment(*hosts, **more):
    rows = [{"name": f"h{n}", "instances": 3, **host} for n, host in enumerate(hosts, 1)]
    return read({**BASE, "hosts": rows, **more}, env={"METRICS": "m" * 32})


def files(made):
    blueprint = made.blueprints.of(made.spec.hosts[0])[ServiceManager.SYSTEMD]
    return {file.path.rpartition("/")[2]: file.content for file in blueprint.files}


def test_servers_get_the_address_and_ssh_the_name():
    made = environment({"address": "One.test"})
    assert made.spec.hosts[0].connect == "one.test"
    assert files(made)["6379.conf"] == files(environment({"address": "192.0.2.1"}))["6379.conf"]


def test_announcing_the_own_address_changes_no_file():
    plain = environment({"address": "192.0.2.1"})
    assert files(environment({"address": "192.0.2.1", "announce": "192.0.2.1"})) == files(plain)


@pytest.mark.parametrize(
    ("answer", "code", "words"),
    [
        (None, "address-unresolved", "bad.test, which has no address: Name or service not known"),
        (["192.0.2.7", "2001:db8::7"], "address-ambiguous", "the addresses 192.0.2.7, 2001:db8::7"),
        (["127.0.1.1"], "address-loopback", "127.0.1.1 (the address of bad.test)"),
        (["169.254.0.7"], "address-link-local", "169.254.0.7 (the address of bad.test)"),
        (["2001:db8::7"], "address-family-mixed", "2001:db8::7 (the address of bad.test)"),
        (["192.0.2.1"], "duplicate-host-{field}", "192.0.2.1 (the address of bad.test), as hosts[0]"),
    ],
)
@pytest.mark.parametrize("field", ["address", "announce"])
def test_a_name_that_no_server_can_announce(records, field, answer, code, words):
    records |= {"bad.test": answer} if answer else {}
    with pytest.raises(SpecError) as caught:
        environment({"address": "one.test"}, {"address": "two.test"}, {"address": "10.0.0.3", field: "bad.test"})
    (problem,) = caught.value.problems
    assert (problem.code, problem.path) == (code.format(field=field), f"hosts[2].{field}")
    assert words in problem.found


def test_a_saved_plan_goes_stale_when_a_name_moves(records):
    before = environment({"address": "one.test"}).sha256
    assert environment({"address": "one.test"}).sha256 == before
    records["one.test"] = ["192.0.2.9"]
    assert environment({"address": "one.test"}).sha256 != before


@pytest.mark.parametrize(("tool", "target"), [(Tool.PYINFRA, "ssh_hostname"), (Tool.ANSIBLE, "ansible_host")])
def test_an_inventory_gives_both_addresses(tool, target):
    variables = {target: "192.0.2.50", "shardwright_address": "10.0.0.1", "shardwright_announce": "one.test"}
    running = Inventory(tool, (InventoryHost("h1", ("cache",), variables),))
    made = read({**BASE, "hosts": {"group": "cache", "instances": 3}}, running=running)
    assert {"bind 10.0.0.1", "cluster-announce-ip 192.0.2.1"} <= {*files(made)["6379.conf"].splitlines()}
    assert made.spec.hosts[0].connect == "192.0.2.50"
    assert client_urls(made)[0] == "redis://192.0.2.1:6379"


def test_haproxy_reaches_its_own_host_inside_and_others_outside():
    hosts = ({**BEHIND_NAT, "instances": 2}, {"address": "10.0.0.1", "announce": "two.test", "instances": 1})
    written = files(environment(*hosts, mode="sentinel", replicas=2, haproxy={"listen": "host"}))
    for line in ("bind 10.0.0.1:16379", "server h1:6379 10.0.0.1:6379", "server h2:6379 192.0.2.2:6379"):
        assert line in written["16379.conf"]
    assert b"192.0.2.1\r\n".hex() in written["16379.conf"], "Sentinels name the announced address"
    assert {"bind 10.0.0.1", "sentinel announce-ip 192.0.2.1"} <= {*written["26379.conf"].splitlines()}
    assert "replica-announce-ip 192.0.2.1\n" in written["6379.conf"]


def test_own_certificates_have_both_addresses_and_the_name(monkeypatch):
    monkeypatch.delenv("CI", raising=False)
    certificate = x509.load_pem_x509_certificate(files(environment(BEHIND_NAT, tls=True))["server.pem"].encode())
    names = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    assert {"10.0.0.1", "192.0.2.1", "one.test"} <= {str(name.value) for name in names}


def test_init_keeps_a_name(tmp_path):
    written = init(NewEnvironment("cache", "valkey", ["a=one.test", "b=two.test"]), tmp_path, force=False)
    assert "{name: a, address: one.test," in written.files[0].read_text()
