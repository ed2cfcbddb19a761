"""`hosts: {inventory, group}` with real inventories, read by pyinfra and by Ansible's own programs."""

import json
import os
import socket
import subprocess
import sys
import time
from pathlib import Path

import jsonschema
import pytest

from shardwright.adapters import inventory_program
from shardwright.app.environment import read
from shardwright.errors import ShardwrightError
from shardwright.spec.inventory import Inventory, InventoryHost, Tool
from shardwright.spec.schema.json_schema import json_schema

SECRET = "s3cret-of-the-inventory"
BASE = {"name": "cache", "engine": "valkey", "replicas": 0, "spread": "none", "security": {"open": True}}


@pytest.fixture(autouse=True)
def project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("HOME", str(tmp_path))
    write(".ssh/config", "Host c3\n  HostName 192.0.2.3\n")


def write(name, text, mode=0o644):
    path = Path(name)
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)
    path.chmod(mode)
    return path


def spec(inventory, **more):
    return {**BASE, "hosts": {"inventory": inventory, "group": "cache", **more}}


def summary(source):
    return [(h.name, h.address, h.connect, h.zone, h.ports, h.leaving) for h in read(source).spec.hosts]


def refusal(source, **options):
    with pytest.raises(ShardwrightError) as caught:
        read(source, **options)
    assert SECRET not in str(caught.value)
    return caught.value


def running(**hosts):
    return Inventory(Tool.ANSIBLE, tuple(InventoryHost(name, ("cache",), data) for name, data in hosts.items()))


EXPECTED = [
    ("c1", "192.0.2.1", "192.0.2.1", "a", (6379, 6380), False),
    ("c2", "198.51.100.2", "192.0.2.2", "b", (7000, 7002), True),
    ("c3", "192.0.2.3", "c3", "a", (6379, 6380), False),
]


def test_a_pyinfra_inventory_with_group_data(capfd):
    write(
        "site/hosts.py",
        f"""\
import ipaddress
print("{SECRET}")
web = ["web-1.invalid"]
cache = (
    [
        "@ssh/c3",
        ("c2", {{"ssh_hostname": "192.0.2.2", "shardwright_address": ipaddress.ip_address("198.51.100.2"),
                "shardwright_zone": "b", "shardwright_ports": (7000, 7002), "shardwright_leaving": True}}),
        ("c1", {{"ssh_hostname": "192.0.2.1", "ssh_port": 2222, "ssh_key": "my keys/id", "client": object()}}),
    ],
    {{"ssh_user": "jane.doe", "api_token": "{SECRET}"}},
)
""",
    )
    write("site/group_data/cache.py", f'zone = "a"\n_sudo_password = "{SECRET}"\nssh_known_hosts_file = "~/known"\n')
    file = write("site/cache.yml", json.dumps({**spec("hosts.py", instances=2), "ssh": {"user": "other", "port": 23}}))
    loaded = read(file)
    assert [(h.name, h.address, h.connect, h.zone, h.ports, h.leaving) for h in loaded.spec.hosts] == EXPECTED
    first, second, _ = (host.ssh for host in loaded.spec.hosts)
    assert (first.user, first.port, second.port) == ("jane.doe", 2222, 23)
    assert (first.key, first.known_hosts) == (os.path.abspath("my keys/id"), os.path.abspath("known"))
    assert first.sudo_password.reveal() == SECRET
    assert SECRET not in repr(loaded) + "".join(capfd.readouterr())


def test_a_pyinfra_function_beside_the_spec():
    write("site/cmdb.py", "def hosts():\n    return {'cache': [f'192.0.2.{n}' for n in (10, 9, 1)]}\n")
    file = write("site/cache.yml", json.dumps(spec("cmdb:hosts")))
    assert [host[:2] for host in summary(file)] == [(f"192.0.2.{n}",) * 2 for n in (1, 9, 10)]


def test_an_inventory_that_loads_its_own_spec():
    loads = "from shardwright.inventory import load_inventory\nglobals().update(load_inventory(__file__))\n"
    write("inventory.py", "cache = ['192.0.2.1', '192.0.2.2', 'c3']\n" + loads)
    assert len(summary(write("cluster.yml", json.dumps(spec("inventory.py"))))) == 3


def test_an_alias_of_the_named_ssh_configuration():
    write("site/ssh.conf", "Host c3\n  HostName 192.0.2.33\n")
    source = {**BASE, "hosts": {"group": "cache", "instances": 3}, "ssh": {"config": "ssh.conf"}}
    file = write("site/cache.yml", json.dumps(source))
    assert read(file, running=running(c3={})).spec.hosts[0].address == "192.0.2.33"


def test_an_ansible_directory_with_templates_and_a_vault(monkeypatch):
    write(
        "site/hosts.ini",
        """\
[web]
web-1.invalid ansible_host="{{ unknown }}"
[first]
c3
c1 ansible_host="{{ network }}.1" ansible_port=2222
[second]
[cache:children]
first
second
[cache:vars]
ansible_ssh_common_args=-o UserKnownHostsFile=/etc/known -J gate
ansible_become=yes
""",
    )
    write(
        "site/more.yml",
        """\
second:
  hosts:
    c2: {ansible_host: 192.0.2.2, shardwright_address: 198.51.100.2, shardwright_zone: b,
         shardwright_ports: [7000, 7002], shardwright_leaving: yes, ansible_become: no}
""",
    )
    monkeypatch.setenv("ANSIBLE_VAULT_PASSWORD_FILE", str(write("vault-password", "open-sesame").absolute()))
    words = [Path(sys.executable).with_name("ansible-vault"), "encrypt_string", "--name", "ansible_user", "ops"]
    vaulted = subprocess.run(words, capture_output=True, text=True, check=True, stdin=subprocess.DEVNULL).stdout
    plain = f"zone: a\nnetwork: 192.0.2\nword: {SECRET}\nansible_become_password: '{{{{ word }}}}'\n"
    write("site/group_vars/cache.yml", plain + vaulted)
    loaded = read(spec("site", instances=2))
    assert [(h.name, h.address, h.connect, h.zone, h.ports, h.leaving) for h in loaded.spec.hosts] == EXPECTED
    first, second, _ = (host.ssh for host in loaded.spec.hosts)
    assert (first.user, first.port, first.known_hosts, first.jump) == ("ops", 2222, "/etc/known", "gate")
    assert (first.sudo, second.sudo) == (True, False)
    assert first.sudo_password.reveal() == SECRET
    assert SECRET not in repr(loaded)
    monkeypatch.delenv("ANSIBLE_VAULT_PASSWORD_FILE")
    assert "ANSIBLE_VAULT_PASSWORD_FILE" in str(refusal(spec("site")))


def test_ansible_cfg_gives_the_login_that_neither_a_variable_nor_the_spec_gives(monkeypatch):
    key, known_hosts = write("site/keys/deploy", "").absolute(), write("known", "").absolute()
    arguments = f"-o ControlMaster=auto -o UserKnownHostsFile={known_hosts} -J bastion"
    settings = "remote_user = deploy\nremote_port = 2200\nprivate_key_file = keys/deploy"
    write("site/ansible.cfg", f"[defaults]\n{settings}\n[ssh_connection]\nssh_args = {arguments}\n")
    monkeypatch.setenv("ANSIBLE_CONFIG", "site/ansible.cfg")
    write("hosts.ini", "[cache]\n192.0.2.1\n192.0.2.2 ansible_user=own\n192.0.2.3 ansible_ssh_args=-C\n")
    logins = [host.ssh for host in read(spec("hosts.ini") | {"ssh": {"port": 22}}).spec.hosts]
    assert [(ssh.user, ssh.port, ssh.key, ssh.known_hosts, ssh.jump) for ssh in logins] == [
        ("deploy", 22, str(key), str(known_hosts), "bastion"),
        ("own", 22, str(key), str(known_hosts), "bastion"),
        ("deploy", 22, str(key), None, None),
    ]


def test_an_ansible_script_and_a_plugin():
    listed = {"tag_cache": {"hosts": ["192.0.2.1", "192.0.2.2", "192.0.2.3"]}, "_meta": {"hostvars": {}}}
    script = f"#!{sys.executable}\nimport sys\nassert sys.argv[1] == '--list'\nprint({json.dumps(listed)!r})\n"
    write("cloud/1-list.py", script, 0o755)
    write(
        "cloud/2-groups.yml", "plugin: ansible.builtin.constructed\ngroups: {cache: \"'tag_cache' in group_names\"}\n"
    )
    assert len(summary(spec("cloud/1-list.py", group="tag_cache"))) == 3
    assert len(summary(spec("cloud"))) == 3


def test_a_broken_source_is_an_error_that_quotes_nothing():
    write("site/good.ini", "[cache]\n192.0.2.[1:3]\n")
    write("site/bad.ini", f"[cache]\n192.0.2.4 ansible_password=two {SECRET}\n")
    assert refusal(spec("site")).code == "ansible-inventory-failed"
    write("inventory.py", f"cache = []\nport = int('{SECRET}')\n")
    error = refusal(spec("inventory.py"))
    assert error.code == "pyinfra-inventory-failed"
    assert f"ValueError in {os.path.abspath('inventory.py')}, line 2" in error.message


def test_an_inventory_that_hangs_is_ended(monkeypatch):
    monkeypatch.setattr(inventory_program, "LIMIT", 1.0)
    write("inventory.py", "import time\ntime.sleep(600)\n")
    assert "no answer within 1 s" in refusal(spec("inventory.py")).message


def test_a_missing_inventory_or_group():
    assert refusal(spec("no-such.ini")).code == "inventory-missing"
    assert refusal({**BASE, "hosts": {"group": "cache"}}).code == "inventory-missing"
    error = refusal({**BASE, "hosts": {"group": "cahce"}}, running=running(c1={}))
    assert (error.code, error.problems[0].hint) == ("inventory-group-empty", "did you mean cache?")


def test_a_name_needs_exactly_one_address(monkeypatch):
    known = {"one.test": ["192.0.2.1"], "two.test": ["192.0.2.2", "2001:db8::2"]}

    def getaddrinfo(name, _port):
        if name == "slow.test":
            time.sleep(30)
        if name not in known:
            raise socket.gaierror(-2, "Name or service not known")
        return [(0, kind, 0, "", (address, 0)) for address in known[name] for kind in (1, 2)]

    monkeypatch.setattr(socket, "getaddrinfo", getaddrinfo)
    monkeypatch.setattr("shardwright.adapters.dns.DNS_SECONDS", 2)
    source = {**BASE, "hosts": {"group": "cache", "instances": 3}}
    assert read(source, running=running(a={"ansible_host": "one.test"})).spec.hosts[0].address == "192.0.2.1"
    error = refusal(
        source, running=running(**{name: {"ansible_host": f"{name}.test"} for name in ("two", "no", "slow")})
    )
    assert [(p.path, p.found.partition("which ")[2]) for p in error.problems] == [
        ("hosts[no]", "has no address: Name or service not known"),
        ("hosts[slow]", "has no address: DNS did not answer within 2 s"),
        ("hosts[two]", "has the addresses 192.0.2.2, 2001:db8::2"),
    ]
    assert error.problems[0].hint == "set shardwright_address of no in the inventory"


def test_wrong_values_are_reported_by_the_name_of_the_host():
    hosts = running(
        c1={"ansible_host": "192.0.2.1", "shardwright_instances": "many"},
        c2={"ansible_host": "192.0.2.2", "zone": {"token": SECRET}},
        c3={"ansible_host": "192.0.2.3"},
        c4={"ansible_host": "192.0.2.3"},
    )
    error = refusal({**BASE, "hosts": {"group": "cache"}}, running=hosts)
    assert [p.path for p in error.problems] == ["hosts[c1].instances", "hosts[c2].zone", "hosts[c4].address"]
    assert error.problems[2].found == "192.0.2.3, as hosts[c3]"
    docker = running(c1={"ansible_connection": "community.docker.docker"})
    assert refusal({**BASE, "hosts": {"group": "cache"}}, running=docker).code == "inventory-connection"


def test_the_hash_follows_the_hosts_but_not_their_order_or_logins():
    def sha256(**hosts):
        return read({**BASE, "hosts": {"group": "cache"}}, running=running(**hosts)).sha256

    c1, c2, c3, c4 = ({"shardwright_address": f"192.0.2.{n}"} for n in (1, 2, 3, 4))
    first = sha256(c1=c1, c2=c2, c3=c3)
    assert sha256(c3=c3, c2=c2 | {"ansible_user": "ci"}, c1=c1) == first
    others = {
        sha256(c1=c1, c2=c2, c3=c4),
        sha256(c1=c1, c2=c2, c3=c3, c4=c4),
        sha256(c1=c1, c2=c2, c3=c3 | {"zone": 1}),
    }
    assert len(others | {first}) == 4


def test_the_json_schema_has_the_section():
    validator = jsonschema.Draft202012Validator(json_schema())
    assert validator.is_valid(spec("inventory.py", instances=2, tool="pyinfra"))
    assert not validator.is_valid(spec("inventory.py", tool="salt"))
    assert not validator.is_valid({**BASE, "hosts": {"inventory": "inventory.py"}})
