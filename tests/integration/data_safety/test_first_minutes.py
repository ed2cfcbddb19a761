"""The first minutes of a new user: the wheel, an empty folder, and nothing of the checkout."""

from __future__ import annotations

import json
import os
import pty
import re
import shutil
import subprocess
import sys
from importlib import import_module
from pathlib import Path

import pytest
import redis
from tests.kit.hints.advice import advised
from tests.kit.lab import Lab
from tests.kit.ports import block
from tests.kit.projects.environments import ROOT

pytestmark = [pytest.mark.long, pytest.mark.engine, pytest.mark.timeout(600)]  # pip fetches all dependencies
PASSWORD = "correct horse battery staple, and more"
PYINFRA = """
caches = [(f"c{n}", {"ssh_hostname": f"10.0.0.{n}", "ssh_user": "ops", "zone": "abc"[n % 3]}) for n in range(1, 7)]
others = ["10.9.9.9"]
"""
"""An inventory that somebody has already."""
ANSIBLE = """
[caches]
{rows}
[caches:vars]
ansible_user={user}
ansible_ssh_private_key_file=deploy.key
ansible_become=true

[others]
db.example.org
"""


class Newcomer:
    """Somebody who has installed the wheel, and types commands in a folder."""

    def __init__(self, home: Path) -> None:
        self.home = self.folder = home
        wheels = home / "wheels"
        build = [
            sys.executable,
            "-m",
            "pip",
            "wheel",
            "-q",
            "--no-deps",
            "--no-build-isolation",
            "-w",
            str(wheels),
            ".",
        ]
        subprocess.run(build, cwd=ROOT, check=True, timeout=120)
        subprocess.run([sys.executable, "-m", "venv", "--without-pip", str(home / "venv")], check=True, timeout=120)
        (wheel,) = wheels.glob("*.whl")
        pip = [sys.executable, "-m", "pip", "--python", str(home / "venv")]
        install = [*pip, "install", "-q", "--no-compile", str(wheel)]
        subprocess.run(install, check=True, timeout=300)

    def environ(self) -> dict[str, str]:
        """Without anything that leads to the checkout."""
        return {"HOME": str(self.home), "PATH": f"{self.home}/venv/bin:/usr/bin:/bin", "LANG": "C.UTF-8"}

    def types(self, line: str) -> tuple[int, str]:
        """A line of bash: the exit code of the last command that failed, and all that was printed."""
        done = subprocess.run(
            ["bash", "-c", f"set -o pipefail; {line}"],
            cwd=self.folder,
            env=self.environ(),
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=240,
            check=False,
        )
        return done.returncode, done.stdout

    def answers(self, line: str, *answers: str) -> str:
        """What a terminal shows of a command that asks."""
        mine, theirs = pty.openpty()
        os.write(mine, "".join(f"{answer}\n" for answer in answers).encode())
        done = subprocess.run(
            ["bash", "-c", line],
            cwd=self.folder,
            env=self.environ(),
            stdin=theirs,
            capture_output=True,
            text=True,
            timeout=60,
            check=True,
        )
        os.close(mine)
        os.close(theirs)
        return done.stdout


def next_commands(printed: str) -> list[str]:
    """What `init` says to type next."""
    return [line.strip() for line in printed.split("next:\n")[1].splitlines()]


@pytest.fixture(scope="module")
def installed(tmp_path_factory: pytest.TempPathFactory) -> Newcomer:
    return Newcomer(tmp_path_factory.mktemp("home"))


@pytest.fixture
def me(installed: Newcomer, tmp_path: Path) -> Newcomer:
    """In an empty folder."""
    installed.folder = tmp_path
    return installed


def test_from_the_wheel_to_a_proved_cluster(me: Newcomer) -> None:
    with block(6) as ports:
        deploy_from_the_wheel(me, ports)


@pytest.mark.lab
def test_from_the_wheel_and_an_ansible_inventory_to_a_proved_cluster(me: Newcomer, lab: Lab) -> None:
    hosts = lab.fresh(3)
    rows = "".join(f"{host.name} ansible_host={host.address} zone={host.zone}\n" for host in hosts)
    (me.folder / "hosts.ini").write_text(ANSIBLE.format(rows=rows, user=hosts[0].ssh_user))
    shutil.copy(hosts[0].ssh_key, me.folder / "deploy.key")
    (me.home / ".ssh").mkdir()
    shutil.copy(hosts[0].known_hosts, me.home / ".ssh/known_hosts")
    line = "shardwright init shop --from-ansible hosts.ini --group caches --engine bundled"

    by_hand = advised("ansible-missing", me.types(f"PATH=$HOME/venv/bin {line}")[1], "shardwright")
    named = " --host ".join(f"{host.name}={host.address}@{host.zone}" for host in hosts)
    assert me.types(by_hand.replace("NAME=ADDRESS@ZONE", named).replace("NAME", "named"))[0] == 0

    (me.home / "bin").mkdir()  # Ansible has its own installation
    (me.home / "bin/ansible-inventory").symlink_to(Path(sys.executable).with_name("ansible-inventory"))
    code, printed = me.types(f"PATH=$PATH:$HOME/bin {line}")
    assert code == 0, printed
    ask, *commands = next_commands(printed)
    (me.folder / "typed").write_text(f"{PASSWORD}\n")
    code, said = me.types(f"{{ {ask}; }} <typed && {' && '.join(commands)}")
    assert (code, "any one zone of 3 may be lost" in said, "16,384 of 16,384 slots served" in said) == (
        0,
        True,
        True,
    ), said
    for host in hosts:
        state = redis.Redis(host.address, password=PASSWORD, socket_timeout=30).cluster("info")
        assert (state["cluster_state"], state["cluster_known_nodes"]) == ("ok", "6")


def test_the_wheel_has_the_chart(me: Newcomer) -> None:
    assert me.types(f'diff -r "$(shardwright chart)" {ROOT}/charts/shardwright') == (0, "")
    assert me.types("shardwright chart")[1].startswith(str(me.home))


def test_the_wheel_writes_the_dashboards(me: Newcomer) -> None:
    spec = "{name: cache, platform: kubernetes, engine: valkey, shards: 3, exporter: {image: 'exporter:1'}, "
    (me.folder / "cluster.yml").write_text(spec + "kubernetes: {image: 'valkey/valkey:9.0.0'}, security: {open: true}}")
    code, said = me.types(f"shardwright monitoring . --out out && diff -r out/dashboards {ROOT}/docs/grafana")
    assert code == 0, said


def test_the_wheel_builds_an_image(me: Newcomer) -> None:
    if not shutil.which("busybox", path="/usr/bin:/bin"):
        pytest.skip("the image needs busybox")
    code, said = me.types("shardwright image tool --out tool.tar && rm tool.tar")
    assert (code, said.startswith("shardwright.invalid/shardwright:")) == (0, True), said


def test_the_playbook_that_init_prints_is_in_the_wheel(me: Newcomer) -> None:
    """With the password in the play's `environment:`, or in a variable. Ansible is linked in, which is faster than pip."""
    (me.folder / "lib").mkdir()
    for package in ("ansible", "yaml", "packaging", "resolvelib"):
        (me.folder / "lib" / package).symlink_to(Path(import_module(package).__path__[0]))
    ansible = 'export PYTHONPATH=$PWD/lib; ansible-playbook() { python -m ansible.cli.playbook "$@"; };'
    command = next_commands(me.types(f"{ansible} shardwright init here")[1])[-1].partition("#")[0]
    assert command.replace("here", "cache").strip() in (ROOT / "docs/hosts/ansible.md").read_text()
    spec = me.folder / "inventories/here/cluster.yml"
    with block(6) as ports:
        text = spec.read_text().replace("7000, 7001, 7002, 7003, 7004, 7005", ", ".join(map(str, ports)))
        spec.write_text(re.sub(r"(?m)^security:.*\n", "", text) + "security: {password: {env: CACHE_PASSWORD}}\n")
        (me.folder / "vault.yml").write_text(json.dumps({"cache_password": PASSWORD}))
        code, said = me.types(f"{ansible} {command} --check --diff -e @vault.yml")
        assert (code, f"start local:{ports[0]}" in said, PASSWORD in said) == (0, True, False), said
        own = {"hosts": "all", "gather_facts": False, "environment": {"CACHE_PASSWORD": PASSWORD}}
        (me.folder / "own.yml").write_text(json.dumps([own | {"roles": ["shardwright.deploy.deploy"]}]))
        code, said = me.types(f"{ansible} {command.replace('shardwright.deploy.site', 'own.yml')} --check --diff -vvv")
        assert (code, f"start local:{ports[0]}" in said, PASSWORD in said) == (0, True, False), said


def deploy_from_the_wheel(me: Newcomer, ports: range) -> None:
    asked = me.answers("shardwright init", "mine", "10.0.0.1 b=10.0.0.2@b 10.0.0.3", "valkey", "3", "1")
    assert "address: 10.0.0.2, zone: b" in (me.folder / "inventories/mine/cluster.yml").read_text()
    assert next_commands(asked)[0].startswith("read -rs SHARDWRIGHT_PASSWORD")
    written = {str(p.relative_to(me.folder)) for p in me.folder.rglob("*") if p.is_file()}
    assert written >= {"deploy/cluster.py", "config.py", ".gitignore"}
    assert "runs-on:" in me.types("shardwright explain github-actions")[1]

    assert "# Replace a lost host" in me.types("shardwright explain growing")[1]

    (me.folder / "old.py").write_text(PYINFRA)
    code, printed = me.types("shardwright init old --from-pyinfra old.py --group caches")
    assert code == 0, printed
    taken = (me.folder / "inventories/old/cluster.yml").read_text()
    assert "ssh: {user: ops" in taken
    assert re.findall(r"name: (c\d), address: (\S+), zone: (\w)", taken) == [
        (f"c{n}", f"10.0.0.{n}", "abc"[n % 3]) for n in range(1, 7)
    ]

    code, printed = me.types("shardwright init here")
    assert code == 0, printed
    spec = me.folder / "inventories/here/cluster.yml"
    spec.write_text(spec.read_text().replace("7000, 7001, 7002, 7003, 7004, 7005", ", ".join(map(str, ports))))
    try:
        look, deploy, _ = next_commands(printed)
        assert deploy == "pyinfra -y inventories/here/inventory.py deploy/cluster.py"
        code, said = me.types(look)
        assert (code, f"shard-3  local:{ports[5]}  replica" in said, "will not survive" in said) == (
            0,
            True,
            True,
        ), said
        assert f"{ports[5]}.conf" in me.types("shardwright plan here --full")[1], "the plan names the files, too"
        assert "shards" in json.loads(me.types("shardwright schema")[1])["properties"]
        code, said = me.types(
            "shardwright deploy here 2>&1 | head -1"
        )  # the pipe is closed at once, and the run goes on
        assert code == 0, said
        assert redis.Redis(port=ports[0]).cluster("info")["cluster_state"] == "ok"
        assert me.types('grep -q \'"verdict": "proved"\' reports/latest.json')[0] == 0
        assert me.types("shardwright verify here 2>/dev/null | head -1") == (
            0,
            "shard     slots   primary       replicas      zones   lag\n",
        )
        assert me.types('shardwright verify here --json 2>/dev/null | grep -c \'"verdict": "proved"\'')[0] == 0
    finally:
        code, said = me.types("shardwright remove here --data delete_data=here")
    assert code == 0, said
