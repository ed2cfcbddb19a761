"""Every public name of every release still exists. Names that only running servers show: `test_projects.py`."""

import re
from typing import get_args

import pytest
import yaml
from tests.kit.projects.environments import ROOT
from tests.released.project import MAIN, NAMED, VERSIONS, helm_values, released, unpack

from shardwright.frontends.ansible.runs import option_names, variable_of
from shardwright.model.plan import Step
from shardwright.report.step_kinds import KINDS

RELEASES = [released(version) for version in NAMED]
ANSIBLE = [release["ansible"] for release in RELEASES]
ROLES = ROOT / "ansible_collections/shardwright/deploy/roles"

GONE_IN_0_2 = {"bundle-no-wheel", "bundle-wheel-damaged", "cache-not-writable", "rdb-older-than-aof", "Part"}
"""Four codes and one kind of step of 0.1.0 that 0.2.0 was released without. Never add to them."""

UNEXPLAINED = """
import sys
from click.testing import CliRunner
print(*(code for code in sys.argv[1:] if CliRunner().invoke(main, ["explain", code]).exit_code))
"""


def every(kind):
    return sorted({name for release in RELEASES for name in release.get(kind, ())} - GONE_IN_0_2)


def merged(tables):
    names = {}
    for table in tables:
        for key, values in table.items():
            names.setdefault(key, set()).update(values)
    return names


@pytest.fixture(scope="module")
def project(tmp_path_factory):
    return unpack(VERSIONS[-1], tmp_path_factory.mktemp("names"))


def test_imports(project):
    done = project.python("\n".join(every("imports")))
    assert "from shardwright.inventory import" in done.stderr, "the import of 0.1.0 names the new one"


def test_verbs_flags_and_arguments(project):
    assert set(every("commands")) - set(project.commands()) == set()


@pytest.mark.parametrize("kind", ["functions", "options"])
def test_arguments_of_functions_and_options_of_verbs(project, kind):
    wanted, found = merged(release.get(kind, {}) for release in RELEASES), getattr(project, kind)()
    assert wanted
    assert {f"{name}: {word}" for name in wanted for word in wanted[name] - set(found.get(name, ()))} == set()
    assert wanted.keys() - found.keys() == set()


def test_helm_values():
    assert {".networkPolicy.apiServer.ports", ".cluster.kubernetes.storage.size"} <= set(every("helm"))
    assert set(every("helm")) - set(helm_values(ROOT / "charts/shardwright")) == set()


def test_codes(project):
    assert project.python(MAIN + UNEXPLAINED, *every("codes"), "no-such-code").stdout.split() == ["no-such-code"]


def test_kinds_of_steps():
    assert set(KINDS) == set(get_args(Step))
    assert set(every("steps")) - set(KINDS.values()) == set()


@pytest.mark.parametrize("kind", ["module", "lookup", "inventory"])
def test_ansible_plugins_with_their_options_and_results(project, kind):
    wanted = merged(names["plugins"][kind] for names in ANSIBLE)
    found = project.plugins(ROOT, kind, wanted)
    assert {f"{name}: {word}" for name in wanted for word in wanted[name] - set(found.get(name, ()))} == set()


@pytest.mark.parametrize(("playbook", "tags"), merged(names["playbooks"] for names in ANSIBLE).items())
def test_ansible_playbooks_with_their_tags(project, playbook, tags):
    found = project.tags(ROOT, ROOT / playbook if "/" in playbook else playbook)
    assert tags - {"always", *found} == set()


def test_groups_and_variables_of_the_ansible_inventory(project):
    ours = {name for names in ANSIBLE for name in names["inventory"] if not name.startswith("variable ansible_")}
    assert ours - set(project.inventory(ROOT)) == set()


def read_by_modules(tasks):
    """The variables that the modules of these tasks read themselves: the spec, consents, and the options of a verb."""
    for module in re.findall(r"'shardwright\.deploy\.(\w+)':", str(tasks)):
        source = (ROLES.parent / f"plugins/action/{module}.py").read_text()
        for verb in re.findall(r'VERB = "(.+)"', source):
            for option in option_names(verb):
                yield from (f"shardwright_{option}", variable_of(verb, option))
        yield from (f"shardwright_{name}" for name in ("spec", *re.findall(r'"(allow)"', source)))


@pytest.mark.parametrize(("role", "variables"), merged(names["roles"] for names in ANSIBLE).items())
def test_ansible_roles_use_their_variables(role, variables):
    """A comment, a description or a default that nothing reads does not count."""
    tasks = [yaml.safe_load(path.read_text()) for path in (ROLES / role).glob("tasks/*.yml")]
    assert tasks
    defaults = [yaml.safe_load(path.read_text()) or {} for path in (ROLES / role).glob("[dv]*/main.yml")]
    templates = [path.read_text() for path in (ROLES / role).glob("templates/*")]
    words = re.findall(r"\w+", str([tasks, templates, [list(values.values()) for values in defaults]]))
    assert variables - {*words, *read_by_modules(tasks)} == set()
