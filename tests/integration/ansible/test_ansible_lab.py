"""The roles on real hosts: what they leave is what pyinfra leaves, neither finds anything to do after the other."""

from __future__ import annotations

import json
import re
from pathlib import Path

import pytest
import yaml
from tests.kit.lab import Lab, LabHost
from tests.kit.projects.ansible_runs import BIN, AnsibleResult, Played
from tests.kit.projects.environments import CANARY, client, watched_arguments
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.timeout(900)]

SPEC = """\
name: trial
engine: {engine}
shards: 3
replicas: 1
spread: none
ssh: {{user: deploy, key: {key}, known_hosts: {known_hosts}}}
hosts:
  - {{name: node, address: {address}, instances: 6}}
settings: {{maxmemory: 64mb, maxmemory-policy: allkeys-lru}}
mounts: [{{source: tmpfs, target: /var/lib/shardwright, fstype: tmpfs, options: [size=300m, mode=0755]}}]
security: {{password: {{env: SHARDWRIGHT_PASSWORD}}}}
"""
PORTS = range(6379, 6385)
SUDO = "can4ry-for-sudo"
PARTS = """\
- hosts: all
  gather_facts: false
  roles: [shardwright.deploy.host]
  post_tasks:
    - shardwright.deploy.inspect_host: {spec: "{{ shardwright_spec }}"}
      register: looked
      failed_when: looked.wanted.files | length > 0
    - raw: "! flock -n /run/shardwright-deploy-trial.lock true"
"""

# Run on the host: of every file, directory and link its kind, mode, owner, group, and where it leads or what it holds. Left
# out is what the system itself keeps writing (logs, caches, seeds), its identity, and what servers write.
FILES = r"""
import hashlib, json, os, re, stat, sys
address, DATA = sys.argv[1].encode(), "/var/lib/shardwright/trial/"
TIMED = (".nodes.conf", "/key-counts.json")
skipped = {"/proc", "/sys", "/dev", "/run", "/tmp", "/var/tmp", "/var/log", "/var/cache", "/var/lib/apt",
           "/var/lib/systemd", "/etc/machine-id", "/etc/hostname", "/etc/hosts", "/etc/ld.so.cache", "/var/lib/dbus"}
found = {}
for top, folders, files in os.walk("/"):
    folders[:] = [f for f in folders if os.path.join(top, f) not in skipped and f != "__pycache__"]
    for path in (os.path.join(top, name) for name in folders + files):
        if path in skipped or "/ssh_host_" in path or path.startswith("/var/lib/dpkg/lock"):
            continue
        now = os.lstat(path)
        row = [oct(now.st_mode), now.st_uid, now.st_gid]
        if stat.S_ISLNK(now.st_mode):
            row.append(os.readlink(path))
        elif stat.S_ISREG(now.st_mode) and not path.startswith(DATA) and not path.endswith(TIMED):
            with open(path, "rb") as file:
                text = re.sub(rb":trial[.][0-9a-f]{12}", b":IDENTITY", file.read().replace(address, b"ADDRESS"))
                row.append(hashlib.sha256(text).hexdigest())
        found[path] = row
print(json.dumps(found))
"""
RUNNING = r"""
systemctl list-unit-files --no-legend --no-pager
for unit in $(systemctl list-units 'shardwright-*' --plain --no-legend --no-pager | cut -d ' ' -f 1); do
  for name in Id ActiveState SubState UnitFileState FragmentPath User Group LimitNOFILE Restart Type; do
    printf '%s %s %s\n' "$unit" "$name" "$(systemctl show -p $name --value "$unit")"
  done
done
sysctl vm.overcommit_memory vm.swappiness net.core.somaxconn
cat /sys/kernel/mm/transparent_hugepage/enabled
findmnt -rno TARGET,FSTYPE,OPTIONS /var/lib/shardwright
dpkg-query -W
getent passwd; getent group
"""


def spec(host: LabHost, engine: str = "redis") -> str:
    return SPEC.format(engine=engine, key=host.ssh_key, known_hosts=host.known_hosts, address=host.address)


class Pair:
    """The same cluster.yml but for the address, on a host that pyinfra deploys and on one that Ansible does."""

    def __init__(self, hosts: list[LabHost], directory: Path) -> None:
        self.by_pyinfra, self.by_ansible = hosts
        self.pyinfra = Played(directory / "pyinfra", spec(hosts[0]))
        self.ansible = Played(directory / "ansible", spec(hosts[1]))


@pytest.fixture(scope="module")
def pair(lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> Pair:
    return Pair(lab.fresh(2), tmp_path_factory.mktemp("pair"))


def files_shown(result: AnsibleResult) -> list[str]:
    """The files whose text --diff has shown."""
    return re.findall(r"^\+\+\+ after: (.*)", result.out, re.MULTILINE)


def last_record(project: Played) -> dict:
    return json.loads((project.directory / "reports" / "ledger.jsonl").read_text().splitlines()[-1])["run"]


def files_of(host: LabHost) -> dict[str, list[object]]:
    found: dict[str, list[object]] = json.loads(host.exec(["python3", "-", host.address], stdin=FILES).stdout)
    assert len(found) > 5000
    return {
        path.replace(f".shardwright-storage.{host.name}", ".shardwright-storage.HOST"): row
        for path, row in found.items()
    }


def running_on(host: LabHost) -> set[str]:
    said = set(host.exec(["sh", "-c", RUNNING]).stdout.replace(host.address, "ADDRESS").splitlines())
    assert any("shardwright-trial@6384.service" in line for line in said)
    return said


def settings_of(host: LabHost, port: int) -> dict[str, str]:
    found = client(host.address, port).config_get("*").items()
    own = re.compile(rf"{re.escape(host.address)}|:trial[.][0-9a-f]{{12}}")
    return {name: own.sub("OWN", str(value)) for name, value in found}


class TestOneAfterTheOther:
    """These build on one another: a check, the two deploys, what they left, then each on what the other left."""

    def test_check_mode_says_what_would_be_done_and_does_nothing(self, pair: Pair) -> None:
        result = pair.ansible.play("--check", "--diff", "-vvv")
        assert result.code == 0, result
        assert result.counted("changed")["node"] == 1
        said = files_shown(result)
        assert "node:/etc/systemd/system/shardwright-trial@.service" in said
        assert "start node:6379" in result.out
        assert "it holds a secret, its text is not shown" in result.out
        assert "can4ry-" not in result.out + result.err
        left = pair.by_ansible.exec("ls -d /opt/shardwright /etc/shardwright /var/lib/shardwright 2>/dev/null; true")
        assert left.stdout == ""
        assert "redis" not in pair.by_ansible.exec("dpkg -l").stdout
        pair.checked = said  # type: ignore[attr-defined]

    @pytest.mark.covers("`deploy` by Ansible")
    def test_both_deploy_and_prove(self, pair: Pair) -> None:
        with watched_arguments("can4ry-") as seen:
            result = pair.ansible.play("-vvv", "--diff")
        assert result.code == 0, result
        assert "16,384 of 16,384 slots served" in result.out
        assert files_shown(result) == pair.checked  # type: ignore[attr-defined]
        assert seen == []
        assert "can4ry-" not in result.out + result.err
        assert pair.by_ansible.exec("journalctl | grep -c can[4]ry-; true").stdout.strip() == "0"
        assert pair.pyinfra.run().proved

    def test_what_they_leave_is_equal(self, pair: Pair) -> None:
        first, second = pair.by_pyinfra, pair.by_ansible
        found = files_of(first), files_of(second)
        unlike = {path for path in found[0] | found[1] if found[0].get(path) != found[1].get(path)}
        assert {path: (found[0].get(path), found[1].get(path)) for path in unlike} == {}
        assert "/etc/shardwright/trial/6379.conf" in found[0]
        assert running_on(first) ^ running_on(second) == set()
        for port in PORTS:
            assert settings_of(first, port) == settings_of(second, port)
            assert settings_of(second, port)["maxmemory"] == str(64 << 20)
        # The proof that a difference would be seen.
        second.exec("chmod g+w /etc/shardwright/trial/6379.conf; echo '# ' >>/etc/fstab")
        other = files_of(second)
        assert {path for path in other if other[path] != found[0].get(path)} == {
            "/etc/shardwright/trial/6379.conf",
            "/etc/fstab",
        }
        second.exec("chmod g-w /etc/shardwright/trial/6379.conf; sed -i '$d' /etc/fstab")

    def test_a_second_run_changes_nothing(self, pair: Pair) -> None:
        result = pair.ansible.play()
        assert result.changed_nothing, result
        assert "16,384 of 16,384 slots served" in result.out

    @pytest.mark.long
    def test_a_play_is_refused_before_it_writes_while_a_deploy_is_at_work_and_the_other_way_round(
        self, pair: Pair
    ) -> None:
        """The file that a play would write is the sign. Each run is held up by the lock that a batch of changes takes."""
        host, sysctl = pair.by_ansible, "/etc/sysctl.d/0-shardwright-trial.conf"
        host.exec(f"echo '# by hand' >>{sysctl}")
        host.exec(["systemd-run", "--unit=slow", "flock", "/run/shardwright-change.0.lock", "sleep", "900"])
        wait_for(lambda: is_locked(host, "change.0"), "changes have to wait")
        pair.pyinfra.write(spec(host))
        deploy = pair.pyinfra.start()
        wait_for(lambda: is_locked(host, "deploy-trial"), "the deploy has the lock")
        explained(pair.ansible.play(), "locked", f"pid {deploy.pid}")
        assert last_record(pair.ansible)["verdict"] == "refused"
        pair.pyinfra.end_runs()
        wait_for(lambda: not is_locked(host, "deploy-trial"), "the lock is free")

        play = pair.ansible.start_play()
        try:
            wait_for(lambda: is_locked(host, "deploy-trial"), "the play has the lock")
            locked = pair.pyinfra.run()
            assert (locked.code, "[locked]" in locked.err) == (4, True), locked
            assert host.exec(f"tail -n 1 {sysctl}").stdout == "# by hand\n"
        finally:
            play.kill()
            play.wait()
        # Sooner than the missing heartbeat would free it.
        wait_for(lambda: not is_locked(host, "deploy-trial"), "a killed play frees the lock", 45)
        host.exec("systemctl stop slow")

        # The roles that deploy in parts keep the lock for the user's tasks after them, and the old names work.
        parts = pair.ansible.directory / "parts.yml"
        parts.write_text(PARTS)
        result = pair.ansible.play(playbook=parts)
        assert result.code == 0, result
        assert host.exec(f"tail -n 1 {sysctl}").stdout != "# by hand\n"
        pair.pyinfra.write(spec(pair.by_pyinfra))

    def test_neither_finds_anything_to_do_after_the_other(self, pair: Pair) -> None:
        pair.pyinfra.write(spec(pair.by_ansible))
        pair.ansible.write(spec(pair.by_pyinfra))
        assert pair.pyinfra.run().changed_nothing
        result = pair.ansible.play()
        assert result.changed_nothing, result

    def test_the_record_says_what_was_done(self, pair: Pair) -> None:
        lines = (pair.ansible.directory / "reports" / "ledger.jsonl").read_text().splitlines()
        records = [json.loads(line)["run"] for line in lines]
        assert [r["verdict"] for r in records if r["verdict"] != "refused"] == ["proved"] * 3
        assert any("start node:6379" in str(r) for r in records[:1])

    @pytest.mark.long
    def test_a_server_that_was_stopped_is_started_and_nothing_else(self, pair: Pair) -> None:
        pair.by_pyinfra.exec("systemctl stop shardwright-trial@6381")
        result = pair.ansible.play()
        assert result.code == 0, result
        assert [text for text in map(str, last_record(pair.ansible)["host_changes"]) if "nodes.conf" not in text] == [
            str({"host": "node", "change": "start node:6381"})
        ]

    @pytest.mark.long
    def test_verifying_alone_changes_nothing_and_sees_a_server_that_is_down(self, pair: Pair) -> None:
        proved = pair.ansible.play(playbook="shardwright.deploy.verify")
        assert proved.changed_nothing, proved
        assert "16,384 of 16,384 slots served" in proved.out
        pair.by_pyinfra.exec("systemctl stop shardwright-trial@6381")
        result = pair.ansible.play(playbook="shardwright.deploy.verify")
        assert result.code == 2, result
        assert "6381" in result.out + result.err
        assert (
            pair.by_pyinfra.exec("systemctl is-active shardwright-trial@6381", check=False).stdout.strip() == "inactive"
        )
        last = (pair.ansible.directory / "reports" / "ledger.jsonl").read_text().splitlines()[-1]
        assert json.loads(last)["run"]["command"] == "verify"
        assert json.loads(last)["run"]["verdict"] != "proved"
        pair.by_pyinfra.exec("systemctl start shardwright-trial@6381")

    @pytest.mark.long
    def test_a_harmful_setting_reaches_no_file_whichever_roles_run(self, pair: Pair) -> None:
        asked = "cat /etc/shardwright/trial/63[0-9][0-9].conf"
        before, text = pair.by_pyinfra.exec(asked).stdout, (pair.ansible.directory / "cluster.yml").read_text()
        pair.ansible.write(text.replace("maxmemory: 64mb", "maxmemory: 1mb"))
        checked, planned = pair.ansible.play("--check", "--diff"), pair.ansible.shardwright("plan", ".", "--full")
        refused, alone = pair.ansible.play(), pair.ansible.play("--tags", "cluster")
        pair.ansible.write(text)
        explained(checked, "hazard-not-allowed", "! refuses-writes", "set maxmemory 1mb on node:6379")
        assert re.findall(r"^plan \w+: .*", checked.out, re.M) == re.findall(r"^plan \w+: .*", planned.out, re.M) != []
        explained(refused, "hazard-not-allowed", "refuses-writes")
        assert "host-left-out" in alone.out, alone
        assert pair.by_pyinfra.exec(asked).stdout == before
        assert {settings_of(pair.by_pyinfra, port)["maxmemory"] for port in PORTS} == {str(64 << 20)}

    @pytest.mark.long
    def test_an_own_project_with_vault_and_a_become_password_restarts_and_removes(self, pair: Pair) -> None:
        """The spec names no login, and servers are reached through ssh: only Ansible's connection can do that."""
        host, project = pair.by_pyinfra, pair.ansible
        pids = "for port in $(seq 6379 6384); do systemctl show -p MainPID --value shardwright-trial@$port; done"
        before = host.exec(pids).stdout.split()
        host.exec("chpasswd; echo 'deploy ALL=(ALL) ALL' >/etc/sudoers.d/deploy", stdin=f"deploy:{SUDO}\n")
        play = own_project(project, host)

        kept = play("deploy", "-e", "shardwright_restart=false")
        assert kept.code == 0, kept
        assert host.exec(pids).stdout.split() == before
        assert {settings_of(host, port)["tcp-backlog"] for port in PORTS} == {"511"}
        explained(play("drift", "--check"), "drift-setting", "tcp-backlog")

        with watched_arguments("can4ry-") as seen:
            result = play("deploy", "-vvv")
        assert result.proved, result
        assert {settings_of(host, port)["tcp-backlog"] for port in PORTS} == {"600"}
        assert set(host.exec(pids).stdout.split()) & set(before) == set()
        assert "no-lock" not in result.out
        assert (seen, "can4ry-" in result.out + result.err) == ([], False)

        explained(play("remove"), "hazard-not-allowed", "-e shardwright_allow=stops-servers")
        removed = play("remove", "-e", "shardwright_allow=stops-servers")
        assert removed.code == 0, removed
        assert host.exec("pgrep -c redis-server; ls /etc/shardwright", check=False).stdout.split() == ["0"]
        assert host.exec("ls /var/lib/shardwright/trial/6379").stdout


def own_project(project: Played, host: LabHost):
    """An inventory with a web server first, which no ssh reaches. Returns what runs a role on all hosts."""
    home = project.directory / "own"
    (home / "group_vars/cache").mkdir(parents=True)
    login = (
        f"ansible_ssh_private_key_file={host.ssh_key} ansible_ssh_extra_args=-oUserKnownHostsFile={host.known_hosts}"
    )
    rows = f"web ansible_ssh_executable=/bin/false\n[cache]\nnode ansible_host={host.address} login=deploy {login}\n"
    (home / "hosts.ini").write_text(rows)
    fields = yaml.safe_load(spec(host))
    del fields["ssh"]
    fields["settings"]["tcp-backlog"] = 600
    fields |= {
        "hosts": {"group": "cache", "instances": 6},
        "transport": "ssh",
        "security": {"password": "{{ vaulted }}"},
    }
    (home / "group_vars/cache/spec.yml").write_text(json.dumps({"shardwright_spec": fields}))
    secrets = f"vaulted: !unsafe {json.dumps(CANARY)}\nansible_become_password: {SUDO}\n"  # CANARY has {{x}} in it
    (home / "group_vars/cache/vault.yml").write_text(secrets)
    (home / "key").write_text("the key of the vault")
    vault = {"ANSIBLE_VAULT_PASSWORD_FILE": "own/key", "SHARDWRIGHT_PASSWORD": ""}
    assert project.ansible(str(BIN / "ansible-vault"), "encrypt", "own/group_vars/cache/vault.yml", **vault).code == 0

    def play(role: str, *options: str) -> AnsibleResult:
        keywords = {"gather_facts": False, "become": True, "remote_user": "{{ login | default('nobody') }}"}
        (home / "play.yml").write_text(
            json.dumps([{"hosts": "all", **keywords, "roles": [f"shardwright.deploy.{role}"]}])
        )
        words = (str(BIN / "ansible-playbook"), "-i", "own/hosts.ini", "own/play.yml", *options)
        return project.ansible(*words, timeout=400, **vault)

    return play


def is_locked(host: LabHost, name: str) -> bool:
    """As the kernel says. Trying the lock would take it for a moment, and lslocks misses one whose `flock` has exited."""
    files = "grep -ls '^lock:.*FLOCK' /proc/[0-9]*/fdinfo/* | sed s/fdinfo/fd/ | xargs -r readlink"
    return f"/run/shardwright-{name}.lock" in host.exec(files, check=False).stdout.split()


def explained(result: AnsibleResult, code: str, *words: str) -> None:
    """The play ended with one error of that code that has these words, without a traceback or a secret."""
    assert result.code != 0, result
    for word in (f"[{code}]", *words):
        assert word in result.out + result.err, (word, result)
    assert "Traceback" not in result.out + result.err, result
    assert CANARY not in result.out + result.err
    assert "can4ry-" not in result.out + result.err


class TestFailures:
    """One host that is not fit ends the play for all, before anything is changed anywhere."""

    @pytest.fixture
    def two(self, lab: Lab, tmp_path: Path) -> tuple[Played, list[LabHost]]:
        hosts = lab.fresh(2)
        rows = "\n".join(f"  - {{name: {h.name}, address: {h.address}, instances: 3}}" for h in hosts)
        text = re.sub(r"hosts:\n.*\n", f"hosts:\n{rows}\n", spec(hosts[0], "bundled"), count=1)
        return Played(tmp_path, re.sub(r"mounts: .*\n", "", text)), hosts

    def untouched(self, hosts: list[LabHost]) -> bool:
        asked = "ls -d /opt/shardwright /etc/shardwright /var/lib/shardwright/* 2>/dev/null; true"
        return all(not h.exec(asked).stdout.strip() for h in hosts)

    @pytest.mark.long
    def test_each_failure_has_its_code_and_can_be_repaired(self, lab: Lab, two: tuple[Played, list[LabHost]]) -> None:
        cluster, hosts = two
        hosts[1].exec("rm -f /etc/sudoers.d/deploy; sed -i '/^deploy/d; /^%sudo/d' /etc/sudoers")
        refused = cluster.play("-vvv")
        explained(refused, "sudo-refused", "h2 (")
        rule = re.search(r"put into (\S+): (deploy ALL=\(root\) NOPASSWD: ALL)", refused.out + refused.err)
        assert rule, refused
        hosts[1].exec(f"echo '{rule[2]}' >{rule[1]}")  # the next play needs it to see who has the port

        script = "import socket, time; s = socket.create_server(('', 6380)); time.sleep(600)"
        hosts[1].exec(["systemd-run", "--unit=holder", "python3", "-c", script])
        taken = cluster.play("-vvv")
        explained(taken, "port-taken", f"h2 ({hosts[1].address})", "python3", "port 6380", "hint: stop that program")
        assert taken.code == 2
        assert self.untouched(hosts)
        hosts[1].exec("systemctl stop holder")

        lab.reset("h2", rekey=True)
        explained(cluster.play("-vvv"), "host-key-changed", "h2 (", "first compare the fingerprint")
        lab.trust()
        lab.stop("h2")
        down = cluster.play("-vvv")
        explained(down, "host-unreachable", f"h2 ({hosts[1].address})")
        assert down.code == 2
        lab.start("h2")
        assert self.untouched(hosts)

        mistaken = (cluster.directory / "cluster.yml").read_text()
        cluster.write(mistaken.replace("shards: 3", "shards: 2"))
        wrong = cluster.play()
        explained(wrong, "too-few-shards", "nothing was changed")
        assert wrong.code == 2
        cluster.write(mistaken)

        hosts[1].exec(["mkdir", "-p", "/etc/shardwright/trial/6379.conf/x"])
        explained(cluster.play("-vvv"), "path-in-the-way", "h2 (", "/etc/shardwright/trial/6379.conf")
        running = [h.exec("pgrep -c valkey-server", check=False).stdout.strip() for h in hosts]
        assert running == ["0", "0"]
        hosts[1].exec(["rm", "-r", "/etc/shardwright/trial/6379.conf"])

        lab.faults.block_port(hosts[1], 16379, hosts[0])
        closed = cluster.play("-vvv")
        explained(closed, "firewall-blocks-member", f"h1 to {hosts[1].address}:16379")
        lab.faults.heal(hosts[1])
        last = cluster.play()
        assert last.code == 0, last
        assert "16,384 of 16,384 slots served" in last.out

        cluster.write(mistaken.replace("settings: {", "settings: {timeout: 7, "))
        limited = cluster.play("--limit", "h1")
        assert limited.code == 0, limited
        assert "setting-left-out" in limited.out
        assert [settings_of(host, 6379)["timeout"] for host in hosts] == ["7", "0"]
