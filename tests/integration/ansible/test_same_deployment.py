"""The options in a hint or a timer lead to the deployment that they were made for, or the command refuses."""

from pathlib import Path

import pytest
import yaml
from tests.kit.projects.ansible_repository import INVENTORY, PASSWORD, Repository
from tests.kit.projects.local_cluster import claimed

pytestmark = [pytest.mark.engine, pytest.mark.timeout(600)]
PLAIN = f"--inventory {INVENTORY} --inventory-group cache"
REFUSING = f"{PLAIN} --extra-vars @PLAY_VARIABLES.yml"
ACTION = """
from ansible_collections.shardwright.deploy.plugins.plugin_utils.acting import Acting

class ActionModule(Acting):
    def act(self, found, given):
        with open("options", "a") as file:
            print(*found.environment.ansible_options(), file=file)
        return {}
"""
"""Notes the options that the hints of a role would have. It connects to nothing."""


@pytest.fixture
def repository(tmp_path):
    with claimed(tmp_path) as local:
        made = Repository(local)
        made.variables |= {"cache_password": PASSWORD, "net": "127.0.0"}
        made.spec |= {"transport": "ssh", "paths": {"base": str(local.base)}}
        made.groups["cache"]["hosts"]["cache-1"] = {"ansible_host": "{{ net }}.1"}
        made.write("action_plugins/note_options.py", ACTION)
        made.save()
        yield made


def options_of(repository, plays, typed=""):
    task = {"note_options": {}, "run_once": True}
    done = repository.play([play | {"tasks": [task]} for play in plays], typed)
    assert done.code == 0, done
    return (repository.directory / "options").read_text().splitlines()


@pytest.mark.long
def test_a_hint_refuses_if_the_play_has_moved_a_host(repository):
    cases = [
        ({}, PLAIN),
        ({"hosts": "cache"}, PLAIN),
        ({"hosts": "cache", "connection": "local"}, f"{PLAIN} --connection local"),
        ({"vars": {"net": "127.0.1"}}, REFUSING),
        ({"hosts": "cache", "vars": {"shardwright_address": "127.0.0.2"}}, REFUSING),
        ({"vars": {"shardwright_ports": [7001]}}, REFUSING),
        ({"port": 2222}, REFUSING),
    ]
    assert options_of(repository, [play for play, _ in cases]) == [options for _, options in cases]


@pytest.mark.long
@pytest.mark.parametrize(
    ("typed", "options"),
    [
        ("-e net=127.0.1", REFUSING),
        ("-e cache_name=cache-test -e ansible_become_password=test", f"{PLAIN} --extra-vars cache_name=cache-test"),
        ("-e cache_name=test -e ansible_become_password=test", f"{PLAIN} --extra-vars cache_name=test"),
        ("""-e '{"cache_name": "{{ word }}-1"}' -e word=secret""", REFUSING),
    ],
)
def test_a_hint_repeats_no_typed_value_but_the_name(repository, typed, options):
    assert options_of(repository, [{}], typed) == [options]


@pytest.mark.long
def test_a_hint_refuses_if_the_play_chooses_the_kubernetes_cluster(repository):
    pods = {"namespace": "cache", "image": "valkey:9.1"}
    spec = {"name": "pods", "platform": "kubernetes", "kubernetes": pods}
    spec |= {"engine": "valkey", "security": {"password": {"file": "password"}}}
    repository.write("password", PASSWORD)
    (repository.directory / "password").chmod(0o600)
    repository.write("pods.yml", spec)
    repository.write("pinned.yml", spec | {"kubernetes": pods | {"kubeconfig": "pinned"}})
    play = {"hosts": "localhost", "vars": {"shardwright_spec": "pods.yml"}}
    chooses = play | {"environment": {"KUBECONFIG": "staging"}}
    pinned = chooses | {"vars": {"shardwright_spec": "pinned.yml"}}
    refusing = REFUSING.replace("cache", "localhost")

    assert options_of(repository, [play, chooses, pinned]) == ["", refusing, ""]
    assert "if the play sets KUBECONFIG" in repository.shell(f"shardwright validate pods.yml {refusing}").err


@pytest.mark.long
def test_a_password_in_a_secret_is_read_with_the_kubeconfig_of_the_play(repository):
    spec = {"name": "pods", "platform": "kubernetes", "kubernetes": {"namespace": "cache", "image": "valkey:9.1"}}
    repository.write("pods.yml", spec | {"engine": "valkey", "security": {"password": {"secret": "cache/password"}}})
    play = {"hosts": "localhost", "vars": {"shardwright_spec": "pods.yml"}, "roles": ["shardwright.deploy.verify"]}

    done = repository.play([play | {"environment": {"KUBECONFIG": "of-the-play"}}])

    assert f"no kubeconfig at {repository.directory / 'of-the-play'}" in done.out + done.err, done


@pytest.mark.long
def test_jobs_keep_what_the_environment_has_told_ansible(repository):
    repository.spec["backup"] = {"to": "/backups"}
    repository.save()
    (repository.directory / "ansible.cfg").rename(repository.directory / "our team.cfg")
    variables = f'ANSIBLE_INVENTORY={INVENTORY} ANSIBLE_CONFIG="$PWD/our team.cfg" ANSIBLE_BECOME_PASS=hidden'
    line = f"{variables} ANSIBLE_VAULT_PASSWORD_FILE=vault-password shardwright backup schedule --inventory-group cache"

    def first_file(options):
        done = repository.shell(f"{line} --out jobs {options}")
        assert done.code == 0, done
        return Path(repository.directory, done.out.split()[0]).read_text()

    unit = first_file("")
    assert f" backup create {PLAIN}\n" in unit
    assert '\nEnvironment="ANSIBLE_CONFIG=our team.cfg"\n' in unit
    assert "ANSIBLE_VAULT_PASSWORD_FILE=vault-password" in unit
    assert "hidden" not in unit

    pod = yaml.safe_load(first_file("--image tools:1"))["spec"]["jobTemplate"]["spec"]["template"]["spec"]
    assert pod["containers"][0]["args"] == ["backup", "create", *PLAIN.split()]
    assert {"name": "ANSIBLE_CONFIG", "value": "our team.cfg"} in pod["containers"][0]["env"]
