"""What a role tells its user is true in a play: of the spec, of `become`, of failed hosts, and of Ctrl-C."""

import json
import os
import re
import shutil
import signal

import pytest
import yaml
from tests.kit.privileges import AS_NOBODY
from tests.kit.projects.ansible_project import LOCAL, Project, role
from tests.kit.projects.ansible_runs import BIN
from tests.kit.projects.environments import ROOT, logs_in
from tests.kit.projects.local_cluster import claimed
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.engine, pytest.mark.timeout(1500)]
long = pytest.mark.long
DEPLOY = {"tasks": [role("deploy")]}

JSON_CALLBACK = """\
import json
from ansible.plugins.callback import CallbackBase

class CallbackModule(CallbackBase):
    CALLBACK_VERSION, CALLBACK_TYPE, CALLBACK_NAME = 2.0, "stdout", "as_json"

    def v2_runner_on_ok(self, result):
        self._handle_warnings(result._result)  # newer versions of Ansible leave the warnings of a task to the callback

    def v2_playbook_on_stats(self, stats):
        self._display.display(json.dumps({"changed": stats.changed}))
"""
SSH = """\
#!/bin/sh
# Connects nowhere. It runs the command on this machine, without root.
case " $* " in *" -W "*) echo "channel 0: open failed" >&2; exit 255 ;; esac
for command; do :; done
cd / && exec {switch} sh -c "$command"
"""


@pytest.fixture
def local(tmp_path):
    with claimed(tmp_path) as made:
        yield made


def on_one_line(done):
    """Ansible wraps its warnings."""
    return " ".join((done.out + done.err).split())


@long
def test_stdout_is_the_callbacks_and_stderr_says_what_no_role_does(local):
    project = Project(local, BIN)
    project.spec |= {"backup": {"to": "/backups", "schedule": "hourly"}, "settings": {"daemonize": "yes"}}
    (local.directory / "callback_plugins").mkdir()
    (local.directory / "callback_plugins/as_json.py").write_text(JSON_CALLBACK)
    done = project.play(DEPLOY, "--check", ANSIBLE_STDOUT_CALLBACK="as_json")
    assert json.loads(done.out) == {"changed": {"h1": 1}}, done
    assert "the deploy starts 1 server" in done.err
    assert "backup.schedule is hourly, but no role installs the timers" in done.err
    assert "shardwright backup schedule " in done.err
    assert "settings.daemonize" in done.err


def without_root(local):
    project = Project(local, BIN)
    ssh = local.directory / "ssh"
    ssh.write_text(SSH.format(switch=AS_NOBODY if os.geteuid() == 0 else ""))
    ssh.chmod(0o755)
    project.hosts["h1"] |= {
        "ansible_connection": "ssh",
        "ansible_host": "127.0.0.1",
        "ansible_ssh_executable": str(ssh),
    }
    for field in ("ssh", "service_manager", "user", "paths"):
        del project.spec[field]
    project.spec["transport"] = "ssh"
    return project


@long
@pytest.mark.parametrize("options", [(), ("--check",)])
@pytest.mark.parametrize("variables", [{}, {"ansible_become": False}])
def test_a_play_without_become_is_told_so(local, options, variables):
    project = without_root(local)
    project.variables |= variables
    done = project.play(DEPLOY, *options)
    assert done.hosts_with("failed") == ["h1"], done
    assert "[sudo-refused]" in done.out
    assert "become: true" in done.out
    assert "sudo: false" not in done.out


@long
def test_only_the_ssh_fields_that_ansible_does_not_follow_get_a_warning(local):
    project = without_root(local)
    project.spec["ssh"] = {"user": "deploy", "port": project.hosts["h1"]["ansible_port"], "known_hosts": "known"}
    (local.directory / "known").touch()
    project.hosts["h1"]["ansible_ssh_common_args"] = "-o UserKnownHostsFile=known"
    done = project.play(DEPLOY, "--check")
    assert re.findall(r"ssh\.(\w+) of the spec has no effect on h1", on_one_line(done)) == ["user"], done
    done = project.play(DEPLOY, "--check", "--user", "deploy")
    assert "has no effect" not in on_one_line(done), done


@long
def test_after_a_failed_task_no_hint_speaks_of_a_limit(local):
    project = Project(local, BIN, hosts=3)
    failure = {"fail": {}, "when": "inventory_hostname == 'h2'"}
    stop = role("stop", vars={"shardwright_allow": "stops-servers"})
    done = project.play({"tasks": [failure, stop]})
    assert "correct what has failed on h2" in done.out, done
    assert "--limit" not in done.out + done.err
    done = project.play({"tasks": [stop]}, "--limit", "h1")
    assert "run the playbook without --limit" in done.out, done


@long
def test_a_host_with_its_own_maxmemory_is_led_to_a_share(local):
    project = Project(local, BIN, hosts=3)
    project.spec["settings"] = {"maxmemory": "{{ memory | default('64mb') }}"}
    project.hosts["h2"]["memory"] = "128mb"
    done = project.play(DEPLOY)
    assert "they differ in settings.maxmemory" in done.out, done
    assert "two plays" not in done.out
    project.spec["settings"] = {"maxmemory": re.search(r"maxmemory: (\d+%)", done.out)[1]}
    done = project.play(DEPLOY, "--check")
    assert done.code == 0, done


@long
def test_the_manuals_play_gives_each_host_its_own_server(local):
    project = Project(local, BIN)
    (play,) = yaml.safe_load(
        re.search(r"```yaml\n(.*?)```", local.shardwright("explain", "each-host").out, re.DOTALL)[1]
    )
    project.others = {f"web-{n}": LOCAL | {"own_port": local.ports[n]} for n in (1, 2)}
    spec = play["tasks"][0]["vars"]["shardwright_spec"]
    spec |= {field: project.spec[field] for field in ("ssh", "service_manager", "user")}
    spec["paths"] = {"base": str(local.base)}
    spec["port"] = "{{ hostvars[item].own_port }}"  # both hosts are this machine
    done = project.play(play | {"become": False})
    assert done.code == 0, done
    assert done.hosts_with("changed") == ["web-1", "web-2"]
    assert logs_in("127.0.0.1", local.ports[1], None)
    assert logs_in("127.0.0.1", local.ports[2], None)


def with_own_collection(local):
    """A project with a copy of the collection, as ansible-galaxy leaves one."""
    copy = local.directory / "collections/ansible_collections/shardwright/deploy"
    shutil.copytree(ROOT / "ansible_collections/shardwright/deploy", copy, ignore=shutil.ignore_patterns("__pycache__"))
    (copy / "galaxy.yml").unlink()
    (copy / "MANIFEST.json").write_text(json.dumps({"collection_info": {"version": "0.0.1"}}))
    return Project(local, BIN), copy


def test_a_collection_of_another_version_is_refused(local):
    project, _ = with_own_collection(local)
    done = project.play(DEPLOY)
    assert "is 0.0.1, but the Python package shardwright is" in done.out, done
    assert done.code == 2
    assert not local.base.exists()


@long
def test_a_collection_that_compares_no_versions_is_refused_by_the_package(local):
    project, copy = with_own_collection(local)
    requirements = 'CODE, MISSING, has_default_callback = "", "", lambda: True\n'
    (copy / "plugins/plugin_utils/requirements.py").write_text(requirements)
    done = project.play(DEPLOY)
    assert "is older than the Python package" in done.out, done
    assert not local.base.exists()


@long
@pytest.mark.parametrize("name", ["SIGINT", "SIGTERM"])
def test_an_interrupted_restart_has_a_report_and_a_line_in_the_ledger(local, name):
    project = Project(local, BIN)
    project.hosts["h1"]["shardwright_ports"] = local.ports
    project.spec |= {"mode": "cluster", "spread": "none", "bus_offset": 10}
    assert (done := project.play(DEPLOY)).code == 0, done
    project.write({"tasks": [role("restart")]})
    reports, log = local.directory / "reports", local.directory / "log"
    with log.open("w") as output:
        process = project.start(output)
    try:
        wait_for(lambda: "[1/" in log.read_text() or process.poll() is not None, "the first restart", 300)
        os.killpg(process.pid, signal.Signals[name])  # as a terminal, or the cancel of a job
        assert process.wait(120) != 0, log.read_text()
    finally:
        process.kill()
    wait_for(lambda: len((reports / "ledger.jsonl").read_text().splitlines()) == 2, "the line of the run")
    assert '"restart"' in (reports / "ledger.jsonl").read_text().splitlines()[1]
    wait_for(lambda: "interrupted" in (reports / "latest.json").read_text(), "its report")
    assert "interrupted" in (reports / "latest.html").read_text()
    assert (done := project.play(DEPLOY)).code == 0, done
