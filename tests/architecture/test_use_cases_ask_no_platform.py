"""Use cases ask for a fact of the platform, or for an ability of the site. They do not ask which platform it is."""

from __future__ import annotations

import ast
from collections.abc import Iterator
from pathlib import Path

import pytest

from shardwright.app import site
from shardwright.app.hosts.site import HostSite
from shardwright.app.kubernetes.site import PodSite

APP = Path(__file__).resolve().parents[2] / "src" / "shardwright" / "app"
OF_ONE_PLATFORM = ("hosts", "kubernetes", "reconcile")
PLATFORM_CLASSES = {"HostSite", "RunHosts", "HostsPlatform", "LoggedInPlatform", "PodSite", "KubernetesPlatform"}
ALLOWED = {
    "environment.py": "it chooses the seats, and the words for options",
    "open_session.py": "it chooses the site",
    "run.py": "it refuses a verb whose row says that it is only for hosts",
    "logs/sources.py": "it chooses the source of the logs; there is no session",
    "backup/owner.py": "a backup names its deployment by hosts, or by a namespace",
    "backup/host_place.py": "only hosts have storage for backups, which it reaches over their logins",
    "backup/schedule.py": "it renders a timer or a CronJob",
    "backup/local_engine.py": "in a pod of the chart, it copies the engine from the servers' image",
    "clients/connect.py": "it prints the addresses of hosts or Services",
    "project/init.py": "it writes the example of the chosen platform",
    "project/validate.py": "it renders manifests or the files of hosts; there is no session",
    "prometheus/monitoring.py": "it renders targets or a PodMonitor",
}
"""The files that ask, each with its reason."""
ABILITIES = {
    HostSite: {site.FiltersBus, site.KeepsDisks, site.KeepsLook, site.OffersRoll, site.StartsServers, site.SwitchesBus},
    PodSite: {site.AssignsVolumes, site.ExposesServers, site.Heals, site.OffersRoll, site.Schedules},
}


def asks(node: ast.AST) -> bool:
    """Whether this is `spec.kubernetes`, a member of `Platform`, or a test for the class of a site or a platform."""
    if isinstance(node, ast.Call) and ast.unparse(node.func) == "isinstance":
        return any(isinstance(name, ast.Name) and name.id in PLATFORM_CLASSES for name in ast.walk(node.args[1]))
    if isinstance(node, ast.Compare):
        return any(ast.unparse(side).endswith("spec.platform") for side in (node.left, *node.comparators))
    if not isinstance(node, ast.Attribute):
        return False
    owner = ast.unparse(node.value).rpartition(".")[2]
    return owner == "Platform" or (owner.endswith("spec") and node.attr == "kubernetes")


def questions(node: ast.AST) -> Iterator[ast.AST]:
    if isinstance(node, ast.Assert):  # a verb for one platform may rely on it
        return
    if asks(node):
        yield node
    for child in ast.iter_child_nodes(node):
        yield from questions(child)


def methods(cls: type) -> set[str]:
    return {name for name in vars(cls) if not name.startswith("_")}


def does_nothing(function: ast.FunctionDef) -> bool:
    """Whether its body is only a docstring, or returns a constant or an empty collection."""
    body = function.body[1:] if ast.get_docstring(function) else function.body
    empty = {"", "pass", "return", "return None", "return True", "return False", "return ()", "return []", "return {}"}
    return "\n".join(map(ast.unparse, body)) in empty


def test_only_the_listed_files_ask_for_the_platform() -> None:
    found = set()
    for path in APP.rglob("*.py"):
        name = path.relative_to(APP)
        if name.parts[0] not in OF_ONE_PLATFORM and any(questions(ast.parse(path.read_text(encoding="utf-8")))):
            found.add(str(name))
    assert found == ALLOWED.keys()


@pytest.mark.parametrize(("cls", "file"), [(HostSite, "hosts/site.py"), (PodSite, "kubernetes/site.py")])
def test_no_method_of_a_site_does_nothing(cls: type, file: str) -> None:
    module = ast.parse((APP / file).read_text(encoding="utf-8"))
    (definition,) = (node for node in module.body if isinstance(node, ast.ClassDef) and node.name == cls.__name__)
    functions = [node for node in definition.body if isinstance(node, ast.FunctionDef)]
    assert [function.name for function in functions if does_nothing(function)] == []


@pytest.mark.parametrize("cls", ABILITIES)
def test_a_site_has_its_abilities_and_no_others(cls: type) -> None:
    """A use case goes on without a missing ability, so a renamed method would raise no error."""
    every = set().union(*ABILITIES.values())
    assert {ability for ability in every if methods(ability) <= methods(cls)} == ABILITIES[cls]


@pytest.mark.parametrize(
    ("code", "is_question"),
    [
        ("session.environment.spec.kubernetes is None", True),
        ("pods = spec.kubernetes", True),
        ("spec_model.Platform.HOSTS", True),
        ("spec.platform == 'hosts'", True),
        ("isinstance(session.site, HostSite | None)", True),
        ("assert isinstance(session.site, HostSite)", False),
        ("isinstance(session.site, Heals)", False),
        ("spec.platform.keeps_starting", False),
    ],
)
def test_a_question_is_told_from_a_fact(code: str, is_question: bool) -> None:
    assert any(questions(ast.parse(code))) is is_question
