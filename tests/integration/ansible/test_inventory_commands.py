"""The command line takes the spec and its secrets from a team's inventory, and the hints of a role work as pasted."""

import json
import os
import pty
import signal
import subprocess
from contextlib import suppress
from pathlib import Path

import pytest
import redis
from tests.kit.processes import is_ours
from tests.kit.projects.ansible_project import LOCAL, role
from tests.kit.projects.ansible_repository import GROUP_VARS, INVENTORY, PASSWORD, VAULT, Repository, commands_in
from tests.kit.projects.ansible_runs import BIN
from tests.kit.projects.certificates import Authority, served_certificate
from tests.kit.projects.environments import watched_arguments
from tests.kit.projects.local_cluster import claimed

pytestmark = [pytest.mark.engine, pytest.mark.timeout(1500)]
long = pytest.mark.long
DEPLOY = {"tasks": [role("deploy")]}
OTHER = "another-password-0123456789abcdef0123456789"
SSH = """\
#!/bin/sh
echo "$*" >>logins
case " $* " in *" -W "*) echo "open failed" >&2; exit 255;; esac
for command; do :; done
exec sh -c "$command"
"""
"""Stands in for ssh: it notes its arguments, and runs the command on this machine."""


@pytest.fixture
def local(tmp_path):
    with claimed(tmp_path) as made:
        yield made


@pytest.fixture
def repository(local):
    return Repository(local)


@pytest.fixture
def plain(repository):
    """One without a vault."""
    repository.variables["cache_password"] = PASSWORD
    repository.save()
    return repository


def server(repository):
    return redis.Redis("127.0.0.1", repository.local.ports[0], password=PASSWORD, decode_responses=True)


def succeeds(done):
    assert done.code == 0, done
    return done.out


def deploy_hint(repository, play=(), options="", playbook="site.yml", **keywords):
    """The command that the role `drift` offers while no server runs."""
    done = repository.play([dict(play) | {"tasks": [role("drift", **keywords)]}], options, playbook)
    hints = commands_in(done.out, "deploy")
    assert hints, done
    return hints[0]


def address_by(repository, hint):
    """Where the deployment is that the options of this hint name, with its password."""
    return succeeds(repository.shell(hint.replace(" deploy ", " connect --password ", 1))).strip()


def url(port, password=PASSWORD):
    return f"redis://default:{password}@127.0.0.1:{port}"


def files_with(repository, secret):
    """Those of the control machine. The files of the hosts are in `base`."""
    files = [
        path for path in repository.directory.rglob("*") if path.is_file() and repository.local.base not in path.parents
    ]
    return [path for path in files if secret.encode() in path.read_bytes()]


def refusal(done, code):
    assert f"[{code}]" in done.err, done
    assert done.code
    assert "Traceback" not in done.err
    assert PASSWORD not in done.out + done.err
    return done.err


@long
def test_an_incident_needs_no_second_spec_and_no_exported_secret(local):
    repository = Repository(local, BIN)
    repository.lock_up()
    hint = deploy_hint(repository, options=VAULT)
    with watched_arguments(PASSWORD) as seen:
        succeeds(repository.shell(hint))
        server(repository).set("key", "value")
        assert "value" in succeeds(repository.command("cli GET key"))
    assert not seen

    local.end()
    assert (status := repository.command("status")).code == 1, status
    assert "Warning" not in status.err
    assert f"for details: shardwright verify --inventory {INVENTORY} {VAULT}\n" in status.err
    assert "Ready to accept connections" in succeeds(repository.command("logs"))
    assert files_with(repository, PASSWORD) == []


def test_an_old_ansible_beside_the_package_is_refused_before_it_is_loaded(plain):
    old = plain.directory / "old/ansible"
    old.mkdir(parents=True)
    (old / "__init__.py").touch()
    (old / "release.py").write_text('__version__ = "2.19.14"')
    (old / "cli.py").write_text("raise AttributeError('as that release does on this Python')")
    said = refusal(plain.shell(f"PYTHONPATH=old shardwright plan --inventory {INVENTORY}"), "ansible-missing")
    assert "has ansible-core 2.19.14" in said
    assert "pip install '.[ansible]'" in said


@long
def test_each_command_works_on_what_the_role_has_deployed(repository):
    repository.spec["backup"] = {"to": "backups"}
    repository.save()
    repository.lock_up()
    succeeds(repository.play([DEPLOY]))
    server(repository).set("key", "value")

    assert "nothing was changed" in succeeds(repository.command("deploy"))
    assert json.loads(succeeds(repository.command("connect --json")))["servers"][0]["port"] == repository.local.ports[0]
    for words in ("validate", "plan", "render", "status", "verify", "drift --hosts", "prune --dry", "storage check"):
        succeeds(repository.command(words))
    succeeds(repository.command("backup create"))
    assert "1 key" in succeeds(repository.command("backup list"))

    succeeds(repository.command("backup schedule --out units"))
    unit = (repository.directory / f"units/shardwright-backup-{repository.local.name}.service").read_text()
    (job,) = (line.removeprefix("ExecStart=") for line in unit.splitlines() if line.startswith("ExecStart="))
    succeeds(repository.shell(job))
    assert succeeds(repository.command("backup list")).count("1 key") == 2

    planned = repository.command("plan --servers-only --out plan.json")
    succeeds(repository.shell(commands_in(planned.err, "apply")[0]))
    succeeds(repository.command("stop --allow stops-servers"))
    assert not repository.local.servers()
    succeeds(repository.command("start"))
    assert server(repository).get("key") == "value"
    assert repository.play([DEPLOY]).changed_nothing


@long
def test_the_running_command_has_the_password_in_no_environment(repository):
    repository.lock_up()
    succeeds(repository.command("deploy"))
    words = ["shardwright", "logs", "--follow", "--inventory", INVENTORY, *VAULT.split()]
    how = {"cwd": repository.directory, "env": repository.environ(), "stdout": subprocess.PIPE, "text": True}
    with subprocess.Popen(words, stdin=subprocess.DEVNULL, **how) as process:
        try:
            assert process.stdout.readline()
            server(repository).save()
            assert any("DB saved on disk" in line for line in process.stdout)
            environments = {}
            for pid in filter(str.isdigit, os.listdir("/proc")):
                with suppress(OSError):  # it may end meanwhile
                    if is_ours(pid):
                        environments[int(pid)] = Path("/proc", pid, "environ").read_bytes()
            assert process.pid in environments
            assert [pid for pid, variables in environments.items() if PASSWORD.encode() in variables] == []
        finally:
            process.send_signal(signal.SIGINT)
        assert process.wait(60) == 130


@long
def test_keys_and_certificates_come_from_the_vault(repository, tmp_path_factory):
    authority = Authority(tmp_path_factory.mktemp("authority"))
    cert, key = authority.leaf("cache-1", "127.0.0.1")
    repository.spec["tls"] = {"ca": "ca.crt", "cert": str(cert), "key": "{{ vault_key }}"}
    repository.save()
    repository.lock_up(content={"vault_cache_password": PASSWORD, "vault_key": key.read_text()})
    repository.lock_up("ca.crt", authority.cert.read_text())
    succeeds(repository.command("deploy"))
    assert served_certificate(repository.local.ports[0], authority.cert) == cert.read_text()
    assert "PONG" in succeeds(repository.command("cli PING"))
    assert files_with(repository, "PRIVATE KEY") == []


@long
def test_it_asks_for_the_vaults_password_on_the_terminal(repository):
    repository.lock_up()
    ours, theirs = pty.openpty()
    words = ["setsid", "-wc", "shardwright", "connect", "--password", "--inventory", INVENTORY, "--ask-vault-pass"]
    how = {"cwd": repository.directory, "env": repository.environ(), "stdout": subprocess.PIPE, "text": True}
    with subprocess.Popen(words, stdin=theirs, stderr=theirs, **how) as process:
        assert b"Vault password" in os.read(ours, 1000)
        os.write(ours, b"open-sesame\n")
        assert process.stdout.read().strip() == url(repository.local.ports[0])
    os.close(ours)
    os.close(theirs)


@long
def test_ansible_cfg_gives_the_inventory_and_the_vault_and_stays_out_of_the_output(repository):
    repository.lock_up()
    settings = f"inventory = {INVENTORY}\nvault_password_file = vault-password\nverbosity = 3\n"
    repository.write("ansible.cfg", (repository.directory / "ansible.cfg").read_text() + settings)
    assert (
        json.loads(succeeds(repository.shell("shardwright connect --inventory-group cache --json --password")))[
            "password"
        ]
        == PASSWORD
    )
    assert "--inventory PATH" in refusal(repository.shell("shardwright status"), "spec-missing")
    assert f"--inventory {INVENTORY}" in refusal(repository.shell("shardwright status production"), "spec-missing")


@long
class TestChoosing:
    def test_several_deployments_need_a_group(self, plain):
        port = plain.local.ports[1]
        plain.groups["sessions"] = {"hosts": {"sessions-1": LOCAL | {"shardwright_ports": [port]}}}
        spec = plain.spec | {"name": "sessions", "hosts": {"group": "sessions"}}
        plain.write(f"{GROUP_VARS}/sessions.yml", {"shardwright_spec": spec, "cache_password": OTHER})
        plain.save()
        error = refusal(plain.command("connect"), "option-refused")
        assert "--inventory-group cache" in error
        assert "--inventory-group sessions" in error
        assert succeeds(plain.command("connect --password --inventory-group sessions")).strip() == url(port, OTHER)
        assert "sessions" in refusal(plain.command("connect --inventory-group session"), "ansible-group-unknown")

        # A deployment that can't be evaluated must not make the other one the only one.
        plain.write(f"{GROUP_VARS}/sessions.yml", {"shardwright_spec": spec | {"name": "{{ from_a_play }}"}})
        assert "from_a_play" in refusal(plain.command("connect"), "ansible-variable-undefined")

    @pytest.mark.parametrize("defaults", [{}, {"cache_name": "default", "cache_password": OTHER}])
    def test_a_spec_for_all_hosts_is_filled_by_the_clusters_own(self, plain, defaults):
        plain.write(f"{GROUP_VARS}/all.yml", {"shardwright_spec": plain.spec} | defaults)
        plain.spec = None
        plain.save()
        assert succeeds(plain.command("connect --password")).strip() == url(plain.local.ports[0])
        assert plain.command("connect --inventory-group web").code

    def test_a_closed_vault_of_another_group_does_not_matter_with_a_group(self, plain):
        plain.lock_up(f"{GROUP_VARS}/web.yml")
        assert "--ask-vault-pass" in refusal(plain.command("connect", ""), "ansible-inventory-failed")
        assert succeeds(plain.command("connect --password --inventory-group cache", "")).strip() == url(
            plain.local.ports[0]
        )


@long
def test_what_only_a_play_knows_is_named(local):
    repository = Repository(local, BIN)
    error = refusal(repository.command("status"), "ansible-variable-undefined")
    assert "cache_password of cache-1" in error
    assert "'vault_cache_password' is undefined" in error
    assert "--extra-vars @FILE" in error

    repository.write("secrets.yml", {"vault_cache_password": PASSWORD})
    assert succeeds(repository.command("connect --password --extra-vars @secrets.yml")).strip() == url(local.ports[0])

    del repository.variables["cache_password"]
    repository.save()
    assert "no variable cache_password of cache-1" in refusal(repository.command("status"), "password-env-missing")

    repository.host["ansible_connection"] = "ssh"  # a local one has no use for ansible_host
    for name in ("shardwright_address", "ansible_host"):
        repository.host[name] = "{{ ansible_default_ipv4.address }}"
        repository.save()
        error = refusal(repository.command("connect"), "ansible-variable-undefined")
        assert f"{name} of cache-1" in error
        assert "fact_caching" in error
        del repository.host[name]
    repository.host |= LOCAL

    repository.spec = "{{ base | combine({}) }}"
    repository.variables["base"] = {"name": "{{ from_a_play }}", "security": {"password": PASSWORD}}
    repository.save()
    assert "'from_a_play' is undefined" in refusal(repository.command("status"), "ansible-variable-undefined")

    repository.spec = None
    repository.save()
    assert "group_vars" in refusal(repository.command("status"), "spec-missing")


@long
class TestPastedHints:
    def test_with_vars_files_and_group_vars_beside_a_playbook(self, local):
        repository = Repository(local, BIN)
        repository.write("playbooks/group_vars/cache.yml", {"cache_name": repository.variables.pop("cache_name")})
        repository.save()
        repository.lock_up("playbooks/vars/secrets.yml")
        play = {"vars_files": [["missing.yml", "{{ 'secrets' }}.yml"]]}
        hint = deploy_hint(repository, play, "--vault-id production@vault-password", "playbooks/site.yml")
        assert address_by(repository, hint) == url(local.ports[0])

    def test_with_a_spec_that_the_role_gets_from_another_variable(self, plain):
        plain.variables["second"] = plain.spec | {"security": {"password": OTHER}}
        plain.save()
        hint = deploy_hint(plain, vars={"shardwright_spec": "{{ second }}"})
        assert address_by(plain, hint) == url(plain.local.ports[0], OTHER)

    def test_with_a_file_whose_password_is_in_the_vault(self, repository):
        repository.write("cache.yml", repository.spec | {"name": repository.local.name})
        repository.spec = None
        repository.save()
        repository.lock_up()
        hint = deploy_hint(repository, {"vars": {"shardwright_spec": "cache.yml"}}, VAULT)
        assert address_by(repository, hint) == url(repository.local.ports[0])

    def test_with_the_login_of_the_play_and_the_connection_variables_of_the_host(self, plain):
        plain.write("ssh", SSH)
        (plain.directory / "ssh").chmod(0o755)
        plain.write("key", "")
        plain.host |= {"ansible_connection": "ssh", "ansible_host": "127.0.0.1", "ansible_ssh_executable": "./ssh"}
        plain.spec |= {"transport": "ssh", "paths": {"base": str(plain.local.base)}}
        plain.host["ansible_ssh_common_args"] = "-o ProxyCommand={{ cache_name }}"
        plain.save()
        hint = deploy_hint(plain, {"remote_user": "operator"}, "--private-key key")
        (plain.directory / "logins").unlink()
        assert "no lines" in plain.shell(hint.replace(" deploy ", " logs ")).err
        login = (plain.directory / "logins").read_text()
        assert 'User="operator"' in login
        assert f'IdentityFile="{plain.directory}/key"' in login
        assert f"ProxyCommand={plain.local.name}" in login

    def test_a_typed_value_is_repeated_only_if_it_is_the_name(self, plain):
        hint = deploy_hint(plain, options=f"-e 'cache_name=typed token={OTHER}'")
        assert OTHER not in hint
        assert "/typed/" in succeeds(plain.shell(hint.replace(" deploy ", " render ")))

    @pytest.mark.parametrize(
        "play",
        [
            {"vars": {"cache_name": "other"}},
            {"pre_tasks": [{"set_fact": {"cache_password": OTHER}}]},
        ],
    )
    def test_a_command_refuses_to_deploy_other_values_than_the_plays(self, plain, play):
        hint = deploy_hint(plain, play)
        assert "group_vars" in refusal(plain.shell(hint), "option-refused")
        assert not plain.local.base.exists()

        plain.write("PLAY_VARIABLES.yml", {"cache_password": OTHER})
        assert address_by(plain, hint) == url(plain.local.ports[0], OTHER)


@long
@pytest.mark.parametrize("option", ["--ask-vault-pass", "--extra-vars=token=secret"])
def test_a_timer_gets_no_prompt_and_no_typed_value(plain, option):
    done = plain.command("backup schedule --out units", option)
    assert done.code == 2
    assert option.partition("=")[0] in done.err
    assert not (plain.directory / "units").exists()
