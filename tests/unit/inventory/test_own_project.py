"""A spec in the user's own project: groups as clients, several inventories, and what messages name."""

import json
import re
import shlex
from pathlib import Path

import jsonschema
import pytest
import yaml
from click.testing import CliRunner
from tests.kit.hints.advice import advised

from shardwright.app.backup_places import known_places, note_place
from shardwright.app.environment import read
from shardwright.app.options.parse_request import parse_request
from shardwright.errors import PlanError, SpecError
from shardwright.frontends.cli import main
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.run import Command
from shardwright.spec.inventory import Inventory, InventoryHost, Tool
from shardwright.spec.schema.json_schema import json_schema

SPEC = "name: cache\nengine: valkey\nsecurity: {open: true}\n"
TWO_EACH = SPEC + "hosts: {group: cache, instances: 2}\n"


@pytest.fixture(autouse=True)
def in_empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("HOME", str(tmp_path))


def running(web=({"shardwright_address": "198.51.100.1"},), **data):
    cache = [InventoryHost(f"192.0.2.{n}", ("cache",), data) for n in (1, 2, 3)]
    others = [InventoryHost(f"web-{n}", ("web",), own) for n, own in enumerate(web)]
    return Inventory(Tool.PYINFRA, (*cache, *others), ("inventory.py",))


def loaded(text, inventory=None):
    Path("cache.yml").write_text(text)
    return read(Path("cache.yml"), running=inventory or running())


def mistake(text, inventory=None):
    with pytest.raises(SpecError) as caught:
        loaded(text, inventory)
    (problem,) = caught.value.problems
    return problem


def typed(line):
    return CliRunner().invoke(main, shlex.split(line)[1:], catch_exceptions=False)


def test_three_hosts_are_enough_with_the_instances_of_the_hint():
    hint = mistake(SPEC + "hosts: {group: cache}").hint
    field = re.search(r"write  (.*)  beside group", hint)[1]
    assert [len(host.ports) for host in loaded(SPEC + f"hosts: {{group: cache, {field}}}").spec.hosts] == [2, 2, 2]


def test_the_inventory_is_named_if_its_instances_win():
    assert "set shardwright_instances to 2 in the inventory" in mistake(TWO_EACH, running(shardwright_instances=1)).hint
    more, same = (loaded(TWO_EACH, running(shardwright_instances=number)) for number in (3, 2))
    assert len(more.spec.hosts[0].ports) == 3
    assert "instances-overridden" in {warning.code for warning in more.warnings}
    assert "instances-overridden" not in {warning.code for warning in same.warnings}


def test_a_mistake_beside_a_sudo_password_is_named():
    data = {"ansible_host": "192.0.2.1", "ansible_become_password": "hunter2", "shardwright_instances": "many"}
    problem = mistake(TWO_EACH, Inventory(Tool.ANSIBLE, (InventoryHost("c0", ("cache",), data),)))
    assert (problem.path, "hunter2" in str(problem)) == ("hosts[c0].instances", False)


def test_spares_count_for_the_limit_of_servers():
    def spec(last):
        sizes = (250, 250, 250, last)
        hosts = [{"name": f"h{n}", "address": f"192.0.2.{n}", "instances": size} for n, size in enumerate(sizes, 1)]
        return SPEC.replace("valkey", "redis") + f"hosts: {json.dumps(hosts)}"

    assert sum(len(host.ports) for host in loaded(spec(250)).spec.hosts) == 1000
    problem = mistake(spec(251))
    assert (problem.code, problem.found) == ("too-many-nodes", "1,001 servers, of which 995 are spares")


def test_hints_about_a_spec_name_its_file():
    assert "beside cache.yml" in mistake(TWO_EACH + "tls: {secret: mine}").hint


def test_a_group_is_a_client_as_the_hint_writes_it():
    item = mistake(TWO_EACH + "firewall: {clients: [web]}").hint.rpartition("  ")[2]
    text = TWO_EACH + f"firewall: {{clients: [{item}, 203.0.113.0/24]}}"
    web = ({"ssh_hostname": "198.51.100.2"}, {"shardwright_address": "2001:DB8::1", "ssh_hostname": "192.0.2.99"})
    environment = loaded(text, running(web))
    assert environment.spec.firewall.clients == ("198.51.100.2", "2001:db8::1", "203.0.113.0/24")
    assert environment.sha256 != loaded(text, running(web[:1])).sha256, "a saved plan goes stale"
    jsonschema.validate(yaml.safe_load(text), json_schema())


@pytest.mark.parametrize(
    ("hosts", "item", "web", "code"),
    [
        (TWO_EACH, "{group: wbe}", {}, "inventory-group-empty"),
        (TWO_EACH, "{group: web, port: 1}", {}, "firewall-source-malformed"),
        (TWO_EACH, "{group: web}", {"shardwright_address": "0.0.0.0"}, "inventory-address"),
        (
            SPEC + "spread: none\nhosts: [{name: a, address: 192.0.2.1, instances: 6}]\n",
            "{group: web}",
            {},
            "inventory-missing",
        ),
    ],
)
def test_a_group_without_addresses_is_refused(hosts, item, web, code):
    problem = mistake(hosts + f"firewall: {{clients: [{item}]}}", running((web,)))
    assert (problem.code, problem.path) == (code, "firewall.clients[0]")


def test_one_spec_serves_two_inventories_on_the_command_line():
    Path("cache.yml").write_text(TWO_EACH + "firewall: {clients: [{group: web}]}\n")
    Path("staging.py").write_text("cache = [f'192.0.2.{n}' for n in (1, 2, 3)]\nweb = ['192.0.2.50']\n")
    Path("production.ini").write_text(
        "[cache]\n198.51.100.[1:3]\n[web]\nw1 ansible_host='{{ net }}.50'\n[web:vars]\nnet=203.0.113\n"
    )
    line = "shardwright render cache.yml"
    option = advised("inventory-missing", typed(line).output, "--inventory")
    staging = typed(f"{line} {option.replace('PATH', 'staging.py')}")
    assert re.search(r"(?m)^bind .*192\.0\.2\.1\b", staging.stdout), staging.output
    production = read(Path("cache.yml"), inventory="production.ini")
    assert [host.address for host in production.spec.hosts] == [f"198.51.100.{n}" for n in (1, 2, 3)]
    assert production.spec.firewall.clients == ("203.0.113.50",)
    hint = production.worded(f"shardwright status {ENVIRONMENT}")
    assert hint == "shardwright status cache.yml --inventory production.ini"


@pytest.mark.parametrize(
    "hosts", ["{inventory: staging.py, group: cache}", "[{name: a, address: 192.0.2.1, instances: 6}]"]
)
def test_an_inventory_that_would_have_no_effect_is_refused(hosts):
    Path("cache.yml").write_text(f"{SPEC}spread: none\nhosts: {hosts}\n")
    line = "shardwright render cache.yml --inventory production.py"
    done = typed(line)
    assert done.exit_code == 2
    assert advised("inventory-differs", done.output, "leave out") == "leave out --inventory"


def test_each_command_for_an_environment_takes_an_inventory():
    def commands(command):
        yield command
        for inner in getattr(command, "commands", {}).values():
            yield from commands(inner)

    names = [{parameter.name for parameter in command.params} for command in commands(main)]
    with_environment = [own for own in names if own & {"environment", "words"}]
    assert len(with_environment) > 20
    assert [own for own in with_environment if "inventory" not in own] == []


def test_the_backups_of_staging_are_not_offered_to_production(tmp_path):
    staging = loaded(TWO_EACH, Inventory(Tool.PYINFRA, running().hosts, ("staging.py",)))
    note_place(staging, Path("reports"), tmp_path / "backups")
    assert known_places(staging, Path("reports")) == (tmp_path / "backups",)
    assert known_places(loaded(TWO_EACH), Path("reports")) == ()


def test_an_empty_input_is_unset_unless_the_run_would_then_check_less():
    assert parse_request(Command.DEPLOY, {"from_backup": "", "into": "", "bandwidth": ""}) == parse_request(
        Command.DEPLOY, {}
    )
    for command, name in ((Command.DEPLOY, "plan"), (Command.DEPLOY, "signers"), (Command.RESTORE, "from_backup")):
        with pytest.raises(PlanError):
            parse_request(command, {name: ""})
