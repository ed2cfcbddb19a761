"""Each way to log in judges a host's key as the ssh program does. One host runs a real sshd for each certificate."""

import os
import re
import subprocess
from typing import NamedTuple

import pytest
from tests.kit.projects.environments import PYINFRA

from shardwright.app.hosts.hosts_over_ssh import open_connections
from shardwright.errors import ObservationError
from shardwright.model.endpoint import Endpoint
from shardwright.platforms.hosts.control.host_shell import HostShell
from shardwright.spec.model import HostSpec, Ssh

pytestmark = pytest.mark.lab

KEY_TYPES = {"key": "ed25519", "rsa": "rsa", "other": "ed25519", "ca": "ed25519", "rsa_ca": "rsa"}
SERVERS = {
    "plain": None,
    "certified": ("key", "-s ca -h -n {address}"),
    "rsa": ("rsa", "-s rsa_ca -h -n {address}"),
    "sha1": ("key", "-s rsa_ca -t ssh-rsa -h -n {address}"),
    "expired": ("key", "-s ca -h -n {address} -V 20200101:20200102"),
    "early": ("key", "-s ca -h -n {address} -V +50w:+51w"),
    "aliased": ("key", "-s ca -h -n alias"),
    "nameless": ("key", "-s ca -h"),
    "critical": ("key", "-s ca -h -n {address} -O critical:unknown"),
}
"""Each has the keys `key` and `rsa`. The values say which of them is signed, and how."""
PORTS = {name: 7100 + number for number, name in enumerate(SERVERS)}
FOREIGN_CA = "@cert-authority *.example.com {ca}\n"
OUR_CA = "@cert-authority * {ca}\n"
CHANGED = "is not the one in"


class Case(NamedTuple):
    """Two known_hosts files, more options of ssh, and the words of our refusal. Strict cases refuse new hosts."""

    lines: str
    refusal: str = ""
    server: str = "plain"
    more_lines: str = ""
    options: str = ""
    strict: bool = False


CASES = {
    "known": Case(FOREIGN_CA + "{name} {key}\n"),
    "known-without-line-end": Case(FOREIGN_CA + "{name} {key}"),
    "known-by-rsa": Case(FOREIGN_CA + "{name} {rsa}\n"),
    "known-without-port": Case("{address} {key}\n"),
    "known-second-key": Case(FOREIGN_CA + "{name} {other}\n{name} {key}\n"),
    "known-despite-expiry": Case(OUR_CA + "{name} {key}\n", server="expired"),
    "known-despite-nameless": Case(OUR_CA + "{name} {key}\n", server="nameless"),
    "known-by-alias": Case(FOREIGN_CA + "alias {key}\n", options="HostKeyAlias alias"),
    "known-by-both-names": Case("{name} {key}\n" + FOREIGN_CA + "alias {key}\n", options="HostKeyAlias alias"),
    "known-bastion": Case(OUR_CA + "{name} {key}\n", options="ProxyJump {alias}.gate"),
    "certified": Case(OUR_CA, server="certified"),
    "certified-without-port": Case("@cert-authority {address} {ca}\n", server="certified"),
    "certified-despite-old-key": Case(OUR_CA + "{name} {other}\n", server="certified"),
    "certified-by-rsa": Case("@cert-authority * {rsa_ca}\n", server="rsa"),
    "certified-alias": Case(OUR_CA, server="aliased", options="HostKeyAlias alias"),
    "changed": Case(FOREIGN_CA + "{name} {other}\n", CHANGED),
    "changed-after-revoked": Case("@revoked * {ca}\n{name} {other}\n", CHANGED),
    "changed-after-damage": Case("cut ssh-ed25519 AAAAC\n\udcff\n{name} {other}", CHANGED),
    "changed-with-blanks": Case("  {name}\t {other}\r\n", CHANGED),
    "changed-wildcard": Case("[*]:71??,!other {other}\n", CHANGED),
    "changed-alias": Case("alias {other}\n", CHANGED, options="HostKeyAlias alias"),
    "changed-alias-wildcard": Case("ali?s {other}\n", CHANGED, options="HostKeyAlias alias"),
    "changed-alias-old-name": Case("{name} {key}\nali?s {other}\n", CHANGED, options="HostKeyAlias alias"),
    "changed-second-file": Case("", CHANGED, more_lines=FOREIGN_CA + "{name} {other}\n"),
    "changed-system-file": Case(
        "", CHANGED, more_lines="{name} {other}\n", options="UserKnownHostsFile {file}\nGlobalKnownHostsFile {file}.2"
    ),
    "changed-bastion": Case(FOREIGN_CA + "{name} {key}\n{gate} {other}\n", CHANGED, options="ProxyJump {alias}.gate"),
    "changed-behind-bastion": Case(OUR_CA + "{name} {other}\n", CHANGED, options="ProxyJump {alias}.gate"),
    "changed-and-expired": Case(OUR_CA + "{name} {other}\n", "has expired", "expired"),
    "changed-and-nameless": Case(OUR_CA + "{name} {other}\n", "no principals", "nameless"),
    "changed-nameless-bastion": Case(
        OUR_CA + "{name} {key}\n" + f"[*]:{PORTS['nameless']} {{other}}\n",
        "no principals",
        options=f"ProxyJump {{alias}}.gate:{PORTS['nameless']}",
    ),
    "revoked": Case("{name} {key}\n@revoked * {key}\n", "@revoked"),
    "revoked-and-new": Case("@revoked * {key}\n", "@revoked"),
    "revoked-certificate": Case(OUR_CA + "@revoked * {certificate}\n", "@revoked", "certified"),
    "revoked-authority": Case(OUR_CA + "@revoked * {ca}\n", "@revoked", "certified"),
    "strict-certified": Case(OUR_CA, server="certified", strict=True),
    "strict-new": Case(FOREIGN_CA, "no ssh host key", "certified", strict=True),
    "strict-uncertified": Case(OUR_CA, "no host certificate", strict=True),
    "strict-other-authority": Case(OUR_CA, "another authority", "rsa", strict=True),
    "strict-other-name": Case(OUR_CA, "is for 'alias'", "aliased", strict=True),
    "strict-nameless": Case(OUR_CA, "no principals", "nameless", strict=True),
    "strict-early": Case(OUR_CA, "not valid yet", "early", strict=True),
    "strict-critical": Case(OUR_CA, "critical options", "critical", strict=True),
    "strict-sha1": Case("@cert-authority * {rsa_ca}\n", "'ssh-rsa'", "sha1", strict=True),
}
ACCEPTED = {alias for alias, case in CASES.items() if not case.refusal}
LENIENT = {alias for alias, case in CASES.items() if not case.strict}
CHECK_FIRST = "from shardwright.inventory import check_host_keys; check_host_keys()"
SCRIPT = """\
from pyinfra import host
from pyinfra.facts.server import Command
from shardwright.deploys import cluster
"""
FACT = "print(host.get_fact(Command, f'echo reached {host.name} | tee -a reached'))\n"
DEPLOY = """\
cluster({"name": "trial", "engine": "bundled", "mode": "standalone", "hosts": {"group": "cache"},
         "security": {"password": {"env": "PASSWORD"}}})
"""


def run(*words, **options):
    return subprocess.run(words, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=200, **options)


def ssh_version():
    major, minor = re.search(r"OpenSSH_(\d+)\.(\d+)", run("ssh", "-V").stderr).groups()
    return int(major), int(minor)


@pytest.fixture(scope="module")
def host(lab):
    (host,) = lab.fresh(1)
    script = ["set -e; mkdir /etc/trial; cd /etc/trial"]
    script += [f"ssh-keygen -q -t {kind} -N '' -C '' -f {name}" for name, kind in KEY_TYPES.items()]
    for name, certificate in SERVERS.items():
        options = f"-p {PORTS[name]} -h $PWD/key -h $PWD/rsa -o MaxStartups=100 -o PidFile=none -o UsePAM=yes"
        if certificate:
            key, signing = certificate
            script.append(f"cp {key}.pub for-{name}.pub")
            script.append(f"ssh-keygen -q -I {name} {signing.format(address=host.address)} for-{name}.pub")
            options += f" -c $PWD/for-{name}-cert.pub"
        script.append(f"systemd-run -q -p Type=notify /usr/sbin/sshd -D -f /dev/null {options}")
    host.exec(["sh", "-c", "\n".join(script)])
    return host


@pytest.fixture(scope="module")
def keys(host):
    files = [f"/etc/trial/{name}.pub" for name in (*KEY_TYPES, "for-certified-cert")]
    lines = host.exec(["cat", *files]).stdout.splitlines()
    return {name: line.strip() for name, line in zip((*KEY_TYPES, "certificate"), lines, strict=True)}


class Home:
    """A user's home. Each case is an alias of the ssh configuration, with its own known_hosts files."""

    def __init__(self, folder, host, keys):
        self.folder, self.host, self.keys = folder, host, keys
        self.config = folder / "config"
        self.cases, self.contents = {}, {}

    def add(self, alias, case):
        address, file = self.host.address, self.folder / alias
        port, gate_port = PORTS[case.server], PORTS["certified"]
        values = {"name": f"[{address}]:{port}", "gate": f"[{address}]:{gate_port}", "address": address, **self.keys}
        for path, lines in ((file, case.lines), (file.with_suffix(".2"), case.more_lines)):
            self.contents[path] = lines.format(**values).encode(errors="surrogateescape")
            path.write_bytes(self.contents[path])
        self.cases[alias] = case
        with self.config.open("a") as config:
            config.write(f"""
Host {alias}
  Port {port}
  {case.options.format(alias=alias, file=file)}
Host {alias} {alias}.gate
  HostName {address}
  Port {gate_port}
  User deploy
  IdentityFile {self.host.ssh_key}
  UserKnownHostsFile {file} {file}.2
  StrictHostKeyChecking {"yes" if case.strict else "accept-new"}
  KexAlgorithms curve25519-sha256
  UpdateHostKeys no
""")

    def add_all(self, aliases):
        for alias in sorted(aliases):
            self.add(alias, CASES[alias])

    def changed_files(self):
        return [path.name for path, content in self.contents.items() if path.read_bytes() != content]

    def spec(self, alias):
        ssh = Ssh(config=str(self.config), sudo=False, strict_host_key=self.cases[alias].strict)
        return HostSpec(alias, self.host.address, (6379,), connect=alias, ssh=ssh)

    def own_inventory(self, group="cache", **data):
        hosts = []
        for alias, case in self.cases.items():
            strictness = {"ssh_strict_host_key_checking": "yes"} if case.strict else {}
            hosts.append((alias, {"ssh_config_file": str(self.config), **strictness, **data}))
        return f"{group} = {hosts!r}\n"

    def pyinfra(self, inventory, script, *flags, **more_variables):
        (self.folder / "inventory.py").write_text(inventory)
        (self.folder / "deploy.py").write_text(script)
        self.host.exec("rm -f ~deploy/reached")
        variables = {**os.environ, "HOME": str(self.folder), "PASSWORD": "a-password-that-is-long-enough"}
        return run(PYINFRA, "-y", *flags, "inventory.py", "deploy.py", cwd=self.folder, env=variables | more_variables)

    def reached(self):
        """The aliases by which `FACT` has come to the host."""
        return set(self.host.exec("cat ~deploy/reached", check=False).stdout.split()[1::2])


@pytest.fixture
def home(tmp_path, host, keys):
    return Home(tmp_path, host, keys)


def log_in(spec):
    with open_connections() as connections:
        return HostShell(connections).read(spec, "id -un", seconds=60).lines


@pytest.mark.parametrize("alias", sorted(ACCEPTED))
def test_our_login_accepts_what_ssh_accepts(home, alias):
    home.add(alias, CASES[alias]._replace(strict=True))
    assert run("ssh", "-F", home.config, alias, "id -un").stdout == "deploy\n"
    assert log_in(home.spec(alias)) == ("deploy",)
    assert home.changed_files() == []


@pytest.mark.parametrize("alias", sorted(CASES.keys() - ACCEPTED))
def test_our_login_refuses_what_ssh_refuses(home, alias):
    home.add_all([alias])
    # Older versions trust a certificate without principals for every host.
    if "nameless" not in alias or ssh_version() >= (10, 3):
        assert "Host key verification failed" in run("ssh", "-F", home.config, alias, "true").stderr
    with pytest.raises(ObservationError, match=CASES[alias].refusal) as error:
        log_in(home.spec(alias))
    assert error.value.code == ("host-key-changed" if alias.startswith("changed") else "host-key-unknown")
    assert home.changed_files() == []


def test_tunnels_and_uploads_need_the_right_key_too(home):
    home.add_all(["certified", "changed"])
    good, bad = home.spec("certified"), home.spec("changed")
    sshd = Endpoint(home.host.address, 22, 0)
    with open_connections() as connections:
        # An upload exchanges the keys again.
        assert HostShell(connections).upload(good, "wc -c", [bytes(1 << 20)] * 9, seconds=60).lines == (str(9 << 20),)
        with connections.forward(good, sshd, 60) as tunnel:
            assert tunnel.recv(4) == b"SSH-"
        with pytest.raises(ConnectionError, match=CHANGED):
            connections.forward(bad, sshd, 60)


@pytest.mark.covers("changed host keys and host certificates")
def test_a_changed_host_of_the_users_inventory_gets_no_deploy_even_from_a_second_run(home):
    home.add_all(["changed"])
    for _ in range(2):
        result = home.pyinfra(home.own_inventory(), SCRIPT + DEPLOY)
        assert result.returncode == 3, result.stderr
        assert "[host-key-changed]" in result.stderr
        assert home.changed_files() == []
    assert home.host.exec("test -e /etc/shardwright", check=False).returncode == 1


def add_new_host(home, options=""):
    """Neither the ssh configuration nor the inventory says what to do with new hosts."""
    home.add("new", Case("", options=options))
    home.config.write_text(re.sub(".*StrictHostKeyChecking.*", "", home.config.read_text()))


@pytest.mark.parametrize(
    ("first_line", "options"),
    [
        pytest.param("", "", id="plain"),
        pytest.param(CHECK_FIRST, "", id="checked", marks=pytest.mark.long),
        pytest.param("", "HostKeyAlias alias", id="alias", marks=pytest.mark.long),
    ],
)
def test_in_ci_an_unknown_host_of_the_cluster_gets_nothing_until_its_key_is_recorded(home, first_line, options):
    add_new_host(home, options)
    inventory = f"{first_line}\n{home.own_inventory(ssh_known_hosts_file=str(home.folder / 'new'))}"
    result = home.pyinfra(inventory, SCRIPT + DEPLOY + FACT, CI="true")
    assert result.returncode == 3, result.stderr
    assert "[host-key-unknown]" in result.stderr
    assert "outside the job" in result.stderr
    assert home.reached() == set()
    assert home.changed_files() == []
    assert home.host.exec("test -e /etc/shardwright", check=False).returncode == 1

    scanned = run("ssh-keyscan", "-p", str(PORTS["plain"]), home.host.address).stdout
    (home.folder / "new").write_text(re.sub(r"(?m)^\S+", "alias", scanned) if options else scanned)
    result = home.pyinfra(inventory, SCRIPT + DEPLOY, "--dry", CI="true")
    assert result.returncode == 0, result.stderr


@pytest.mark.long
@pytest.mark.parametrize("choice", ["inventory", "configuration", "spec", "file of the spec", "outside CI"])
def test_a_new_host_is_accepted_if_the_user_has_chosen_that(home, keys, choice):
    add_new_host(home)
    inventory, deploy = home.own_inventory(), DEPLOY
    if choice == "inventory":
        inventory = home.own_inventory(ssh_strict_host_key_checking="accept-new")
    elif choice == "configuration":
        home.config.write_text(f"{home.config.read_text()}  StrictHostKeyChecking accept-new\n")
    elif choice == "spec":
        deploy = DEPLOY.replace('"security"', '"ssh": {"strict_host_key": False}, "security"')
    elif choice == "file of the spec":
        (home.folder / "pinned").write_text(f"* {keys['key']}\n* {keys['rsa']}\n")
        deploy = DEPLOY.replace('"security"', '"ssh": {"known_hosts": "pinned"}, "security"')
    result = home.pyinfra(inventory, SCRIPT + deploy + FACT, "--dry", CI="" if choice == "outside CI" else "true")
    assert result.returncode == 0, result.stderr
    assert home.reached() == {"new"}
    assert home.changed_files() == ["new"]


UPLOAD = "host.put_file(__import__('io').StringIO('reached new'), 'reached')\n"
RSYNC = "host.rsync('deploy.py', 'reached', flags=[])\n"


@pytest.mark.parametrize(
    "operation",
    [
        pytest.param(FACT, id="command"),
        pytest.param(UPLOAD, id="upload", marks=pytest.mark.long),
        pytest.param(RSYNC, id="rsync", marks=pytest.mark.long),
    ],
)
def test_in_ci_an_unknown_host_gets_nothing_from_operations_before_our_call(home, operation):
    add_new_host(home)
    result = home.pyinfra(home.own_inventory(), SCRIPT + operation + DEPLOY, CI="true")
    assert home.reached() == set()
    assert result.returncode == 3, result.stderr
    assert "[host-key-unknown]" in result.stderr
    assert home.changed_files() == []


@pytest.mark.long
def test_in_ci_an_import_in_the_inventory_covers_scripts_that_never_import_us(home):
    add_new_host(home)
    script = SCRIPT.replace("from shardwright.deploys import cluster\n", FACT)
    result = home.pyinfra(f"import shardwright.inventory\n{home.own_inventory()}", script, CI="true")
    assert home.reached() == set()
    assert "[host-key-unknown]" in result.stderr


@pytest.mark.long
@pytest.mark.parametrize("secret", [{"ssh_password": "a-login-password"}, {"ssh_forward_agent": True}], ids=str)
def test_in_ci_an_unknown_host_gets_no_login_that_has_a_secret(home, secret):
    add_new_host(home)
    result = home.pyinfra(
        f"{CHECK_FIRST}\nweb = ['@local']\n{home.own_inventory(**secret)}", SCRIPT + DEPLOY, CI="true"
    )
    assert not re.search(r"\[new\] +Connected", result.stderr)
    assert result.returncode == 3, result.stderr
    assert "[host-key-unknown]" in result.stderr


@pytest.mark.long
def test_in_ci_a_new_host_outside_the_cluster_stops_the_run_before_the_deploy(home):
    home.add_all(["known"])
    cluster = home.own_inventory()
    del home.cases["known"]
    add_new_host(home)
    result = home.pyinfra(cluster + home.own_inventory("web"), SCRIPT + DEPLOY, "--dry", CI="true")
    assert result.returncode == 3, result.stderr
    assert re.search(r"\[host-key-unknown\].* new ", result.stderr)
    assert home.changed_files() == []


def test_wrong_hosts_that_pyinfra_has_accepted_get_no_command(home):
    home.add_all(LENIENT - ACCEPTED)
    result = home.pyinfra(home.own_inventory("web"), SCRIPT + FACT)
    assert home.reached() == set()
    assert result.returncode == 3, result.stderr
    for alias, case in home.cases.items():
        assert re.search(rf" {alias} \(.*{case.refusal}", result.stderr), (alias, result.stderr)
    assert home.changed_files() == []


def test_right_hosts_that_pyinfra_has_taken_for_new_ones_go_on(home):
    home.add_all(LENIENT & ACCEPTED)
    result = home.pyinfra(home.own_inventory(), SCRIPT + FACT)
    assert home.reached() == LENIENT & ACCEPTED, result.stderr
    assert "known-second-key:2 has another key" in result.stderr
    assert home.changed_files() == []


def test_the_hosts_of_a_spec_are_checked_before_pyinfra_logs_in(home):
    home.add_all(CASES)
    inventory = f"""\
from shardwright.frontends.pyinfra.connections import ssh_data
from shardwright.spec.model import HostSpec, Ssh
hosts = [(host.name, ssh_data(host) | {{"ssh_connect_retries": 0}}) for host in {[*map(home.spec, CASES)]!r}]
"""
    result = home.pyinfra(inventory, SCRIPT + FACT)
    assert home.reached() == ACCEPTED, result.stderr
    assert set(re.findall(r"\[(\S+)\] +Connected", result.stderr)) == ACCEPTED
    assert home.changed_files() == []


@pytest.mark.long
def test_the_users_inventory_can_ask_for_the_check_before_the_logins(home):
    home.add_all(CASES)
    result = home.pyinfra(f"{CHECK_FIRST}\n{home.own_inventory()}", SCRIPT + FACT)
    assert home.reached() == ACCEPTED, result.stderr
    assert set(re.findall(r"\[(\S+)\] +Connected", result.stderr)) == ACCEPTED
    assert home.changed_files() == []


@pytest.mark.long
def test_the_command_line_checks_the_users_inventory_before_the_logins(home):
    home.add_all(["changed"])
    (home.folder / "inventory.py").write_text(home.own_inventory())
    (home.folder / "cluster.yml").write_text(
        "{name: trial, engine: bundled, mode: standalone, hosts: {inventory: inventory.py, group: cache}}"
    )
    variables = os.environ | {"HOME": str(home.folder)}
    result = run(PYINFRA.with_name("shardwright"), "deploy", ".", "--verbose", cwd=home.folder, env=variables)
    assert CHANGED in result.stderr
    assert "Connected" not in result.stderr
    assert home.changed_files() == []


@pytest.mark.long
def test_a_certificate_that_pyinfra_refuses_is_named_and_the_hint_helps(home):
    home.add_all(["strict-certified"])
    inventory = f"web = ['@local']\n{home.own_inventory()}"
    result = home.pyinfra(inventory, SCRIPT + DEPLOY, "--dry")
    assert result.returncode == 3, result.stderr
    assert "host certificates" in result.stderr
    line = re.search("begin the inventory with:  (.*)", result.stderr)[1]
    result = home.pyinfra(f"{line}\n{inventory}", SCRIPT + DEPLOY, "--dry")
    assert result.returncode == 0, result.stderr


@pytest.mark.long
def test_the_file_of_the_spec_counts_beside_those_of_pyinfra(home, keys):
    home.add_all(["known"])
    deploy = DEPLOY.replace('"security"', '"ssh": {"known_hosts": "pinned"}, "security"')
    (home.folder / "pinned").write_text(f"* {keys['other']}\n")
    operation = "from pyinfra.operations import server\nserver.shell('echo reached known > reached')\n"
    result = home.pyinfra(home.own_inventory(), SCRIPT + operation + deploy + FACT)
    assert result.returncode == 3, result.stderr
    assert home.reached() == set()
    assert "pinned:1" in result.stderr
    (home.folder / "pinned").write_text(f"* {keys['rsa']}\n")
    result = home.pyinfra(home.own_inventory(), SCRIPT + deploy, "--dry")
    assert result.returncode == 0, result.stderr


@pytest.mark.long
def test_a_script_that_fails_before_its_call_leaves_no_wrong_key(home):
    home.add_all(["changed"])
    result = home.pyinfra(home.own_inventory(), SCRIPT + "raise ValueError('a typo')")
    assert "a typo" in result.stderr
    assert home.changed_files() == []


@pytest.mark.long
@pytest.mark.parametrize("first_line", ["", CHECK_FIRST], ids=["after-the-login", "before-the-login"])
def test_a_new_host_is_saved_once_and_on_its_own_line(home, keys, first_line):
    home.add("new", Case(FOREIGN_CA.strip()))
    for _ in range(2):
        result = home.pyinfra(f"{first_line}\n{home.own_inventory()}", SCRIPT + FACT)
        assert home.reached() == {"new"}, result.stderr
    line = f"[{home.host.address}]:{PORTS['plain']} {keys['key']}\n"
    assert (home.folder / "new").read_text() == FOREIGN_CA.format(**keys) + line
