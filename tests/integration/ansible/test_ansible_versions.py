"""The roles where they rely on Ansible's internals, and beside an Ansible that can't run them.

All hosts are this machine.
"""

import json
import re
import socket
import sys
from pathlib import Path

import pytest
import yaml
from tests.kit.lab.common import run
from tests.kit.projects import other_ansibles
from tests.kit.projects.ansible_project import Project
from tests.kit.projects.ansible_runs import BIN
from tests.kit.projects.environments import CANARY, ROOT
from tests.kit.projects.local_cluster import claimed

from shardwright.adapters.ansible_inventory import read_inventory

pytestmark = [pytest.mark.engine, pytest.mark.timeout(900)]
long = pytest.mark.long
DEPLOY = "shardwright.deploy.deploy"


@pytest.fixture
def local(tmp_path):
    with claimed(tmp_path) as made:
        yield made


def printed(result):
    return result.out + result.err


@long
def test_a_deploy_takes_its_options_from_the_cluster_and_its_password_from_a_vault(local):
    project = Project(local, BIN)
    project.spec["security"] = {"password": "{{ vaulted }}"}
    project.spec["settings"] = {"hz": "{{ frequency }}", "timeout": "{{ nothing | default(omit) }}"}
    project.variables = {"frequency": 20, "shardwright_reports": "records", "login": "root"}
    vault = local.directory / "group_vars/cache.yml"
    vault.parent.mkdir()
    vault.write_text(f"vaulted: !unsafe {json.dumps(CANARY)}\n")
    (local.directory / "key").write_text("the key of the vault")
    environment = {"ANSIBLE_VAULT_PASSWORD_FILE": "key", "SHARDWRIGHT_PASSWORD": ""}
    assert project.run("ansible-vault", "encrypt", str(vault), **environment).code == 0

    after = {"assert": {"that": ["deploy_result is changed", "deploy_result.verdict == 'proved'"]}}
    play = {"remote_user": "{{ login | default(omit) }}", "roles": [DEPLOY], "post_tasks": [after]}
    done = project.play(play, "-vvv", **environment)
    assert done.code == 0, done
    assert done.hosts_with("changed") == ["h1"]
    assert project.server().config_get("hz") == {"hz": "20"}
    assert (local.directory / "records/latest.json").exists()
    assert "can4ry-" not in printed(done)


@long
def test_a_failure_of_one_host_is_never_lost_however_the_role_is_called(local):
    project = Project(local, BIN, hosts=3)
    role, after = {"import_role": {"name": DEPLOY}}, {"debug": {"msg": "the play goes on"}}
    calls = [
        ({}, "h3"),
        ({"run_once": True}, "h3"),
        ({"when": "'cache' in group_names"}, "h3"),
    ]
    with socket.create_server(("127.0.0.3", local.ports[2])):
        for keywords, failing in calls:
            done = project.play({"tasks": [role | keywords, after]}, "--check")
            assert done.code == 2, done
            assert done.hosts_with("failed") == [failing], done
            assert printed(done).count("hint: stop that program") == 1, done
            assert "the play goes on" not in done.out

    project.spec["shards"] = 2
    rescue = {"assert": {"that": ["'shards' in deploy_result.msg", "deploy_result is failed"]}}
    rescued = project.play({"tasks": [{"block": [role, after], "rescue": [rescue]}]})
    assert rescued.code == 0, rescued
    assert rescued.out.count("All assertions passed") == 4
    assert "the play goes on" not in rescued.out


@long
def test_the_roles_deploy_in_parts_and_the_lookup_works(local):
    project = Project(local, BIN)
    roles = [f"shardwright.deploy.{role}" for role in ("storage", "host", "cluster")]
    ports = "lookup('shardwright.deploy.blueprint', 'h1').instances | map(attribute='endpoint.port') | list"
    after = {"assert": {"that": [f"{ports} == [{local.ports[0]}]"]}, "when": "'cache' in group_names"}
    done = project.play({"roles": roles, "post_tasks": [after]})
    assert done.code == 0, done
    assert done.hosts_with("changed") == ["h1"]
    assert project.server().ping()


@long
def test_mitogen_is_told_to_use_linear_and_that_works(local, bin_of):
    project = Project(local, bin_of("extended"))
    _, packages = other_ansibles.installed("extended")
    mitogen = {
        "ANSIBLE_STRATEGY_PLUGINS": str(packages / "ansible_mitogen/plugins/strategy"),
        "ANSIBLE_STRATEGY": "mitogen_linear",
    }
    refused = project.play({"roles": [DEPLOY]}, **mitogen)
    assert refused.code == 2, refused
    assert "strategy: linear" in refused.out, refused
    assert (done := project.play({"strategy": "linear", "roles": [DEPLOY]}, **mitogen)).code == 0, done
    assert project.server().ping()


@long
def test_an_address_from_a_fact_that_a_limit_leaves_ungathered_names_its_host(local):
    project = Project(local, BIN, hosts=3)
    project.hosts["h3"]["shardwright_address"] = "{{ ansible_facts.default_ipv4.address }}"
    done = project.play({"roles": [DEPLOY]}, "--limit", "h1")
    assert done.code == 2, done
    assert "[ansible-variable-undefined] shardwright_address of h3" in done.out, done
    assert "h3 is not in this play" in done.out
    assert "delegate_facts" in done.out


@long
def test_the_command_line_has_no_facts_and_says_which_host_needs_one(local):
    project = Project(local, BIN)
    project.hosts["h1"]["shardwright_address"] = "{{ ansible_facts.default_ipv4.address }}"
    project.write({})
    (local.directory / "cache.yml").write_text(json.dumps(project.spec))
    refused = local.shardwright("plan", "cache.yml", "--inventory", "hosts.yml")
    assert "shardwright_address of h1 uses a variable or fact" in refused.err, refused
    assert "fact_caching" in refused.err


@long
@pytest.mark.parametrize(
    ("which", "cause"),
    [
        ("unsupported", "this is ansible-core 2.14.18"),
        ("old-python", "runs on Python 3.13"),
        ("separate", "shardwright is not installed there"),
    ],
)
def test_an_ansible_that_cannot_run_the_roles_says_how_to_keep_it(local, bin_of, which, cause):
    project = Project(local, bin_of(which))
    by_role = project.play({"roles": [DEPLOY]})
    by_inventory = project.run("ansible-playbook", "-i", "cluster.yml", "shardwright.deploy.site")
    for refused in (by_role, by_inventory):
        assert refused.code == 2, refused
        assert printed(refused).count(cause) == 1, refused
        assert "python3.15 -m venv ~/shardwright" in printed(refused)
        assert "shardwright explain ansible" in printed(refused)
        assert "Traceback" not in printed(refused)
    for lookup in ("blueprint", "connect", "exports"):
        refused = project.play(
            {"tasks": [{"debug": {"msg": f"{{{{ lookup('shardwright.deploy.{lookup}', 'h1') }}}}"}}]}
        )
        assert cause in printed(refused), refused


@long
def test_the_hosts_of_an_inventory_are_read_with_an_old_ansible_on_the_path(bin_of, tmp_path, monkeypatch):
    programs = bin_of("unsupported")
    monkeypatch.setattr(sys, "executable", str(tmp_path / "python"))  # no Ansible is beside it
    monkeypatch.setenv("PATH", str(programs), prepend=":")
    monkeypatch.setenv("LC_ALL", "C.UTF-8")
    monkeypatch.chdir(tmp_path)
    Path("key").write_text("the key of the vault")
    Path("ansible.cfg").write_text("[defaults]\nremote_user = deploy\nvault_password_file = key\n")
    vaulted = run(programs / "ansible-vault", "encrypt_string", "192.0.2.12").stdout
    Path("hosts.yml").write_text(
        "cache:\n  vars: {network: 192.0.2}\n  hosts:\n"
        "    h1: {ansible_host: '{{ network }}.11', shardwright_zone: !unsafe a}\n"
        f"    h2:\n      ansible_host: {vaulted}\n"
    )
    first, second = read_inventory("hosts.yml", "cache")
    assert (first.address, first.zone, second.address) == ("192.0.2.11", "a", "192.0.2.12")
    assert first.ssh == {"user": "deploy"}


def under_ansible_runner(project, runner):
    """Run site.yml as AWX does. Returns the result, and the job's events."""
    start = "import sys; from ansible_runner.__main__ import main; sys.exit(main())"
    places = ("--project-dir", str(project.directory), "--inventory", str(project.directory / "hosts.yml"))
    job = project.directory / "job"
    job.mkdir(exist_ok=True)
    done = project.played.ansible(str(runner / "python"), "-c", start, "run", str(job), *places, "-p", "site.yml", "-j")
    return done, [json.loads(line) for line in done.out.splitlines() if line.startswith("{")]


@long
def test_the_manuals_task_deploys_under_an_old_ansible_and_under_ansible_runner(local, bin_of):
    project = Project(local, bin_of("unsupported"))
    blocks = re.findall(r"```yaml\n(.*?)```", (ROOT / "docs/hosts/ansible.md").read_text(), re.S)
    ((play,),) = [yaml.safe_load(block) for block in blocks if "shardwright_program" in block]
    play["vars"] = {"shardwright_program": str(Path(sys.executable).with_name("shardwright"))}
    (local.directory / "cache.yml").write_text(json.dumps(project.spec))

    assert (first := project.play(play)).code == 0, first
    assert first.hosts_with("changed") == ["localhost"]
    assert project.server().ping()
    again, events = under_ansible_runner(project, bin_of("extended"))
    assert again.code == 0, again
    (result,) = [event["event_data"]["res"] for event in events if event["event"] == "runner_on_ok"]
    assert result["changed"] is False
    assert "proved" in result["stdout"]


@long
def test_the_roles_work_under_ansible_runner_whose_events_keep_the_whole_error(local, bin_of):
    project = Project(local, BIN)
    project.write({"roles": [DEPLOY]})
    done, _ = under_ansible_runner(project, bin_of("extended"))
    assert done.code == 0, done
    assert project.server().ping()

    project.spec["settings"] = {"maxmemory": "1kb"}
    project.write({"roles": [DEPLOY]})
    _, events = under_ansible_runner(project, bin_of("extended"))
    (failure,) = [event["event_data"] for event in events if event["event"] == "runner_on_failed"]
    assert failure["host"] == "h1"
    assert "maxmemory" in failure["res"]["msg"]
