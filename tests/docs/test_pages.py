"""The pages hold together: links lead somewhere, tables agree with the code, the CI examples keep secrets."""

from __future__ import annotations

import re

import pytest
import yaml
from tests.docs.pages import ROOT, anchors, first_cells, pages, section, without_code
from tests.kit.engines.releases import RELEASES

from shardwright.errors import ApplyError, ObservationError, PlanError, SpecError
from shardwright.model import input_limits
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.option_words import STANDING
from shardwright.spec import load as spec_file
from shardwright.spec.schema import document as schema

DOCS = ROOT / "docs"
CI = ["github-actions.yml", "gitlab-ci.yml"]


def test_links_lead_somewhere() -> None:
    dead = []
    for page in pages():
        for target in re.findall(r"\]\(([^)\s]+)\)", without_code(page.read_text())):
            if re.match(r"https?:", target):
                continue
            path, _, anchor = target.partition("#")
            found = (page.parent / path).resolve() if path else page
            if not found.exists() or (anchor and anchor not in anchors(found.read_text())):
                dead.append(f"{page.relative_to(ROOT)}: {target}")
    assert dead == []


def test_the_page_of_limits_states_each_limit() -> None:
    page = (DOCS / "reference/limits.md").read_text()
    stated = set(re.findall(r"\d[\d,]*\d", page))
    limits = {name: value for name, value in vars(input_limits).items() if name.isupper()}
    assert len(limits) > 20
    assert [name for name, value in limits.items() if f"{value:,}" not in stated] == []


def test_rows_have_as_many_cells_as_their_table() -> None:
    for page in pages():
        for table in re.findall(r"(?:^\|.*\n)+", page.read_text(), re.MULTILINE):
            assert len({len(re.findall(r"(?<!\\)\|", row)) for row in table.splitlines()}) == 1, f"{page}:\n{table}"


def test_the_index_names_every_page() -> None:
    index = (ROOT / "docs" / "README.md").read_text()
    found = {str(p.relative_to(ROOT / "docs")) for p in (ROOT / "docs").rglob("*") if p.is_file()}
    found -= {"README.md", "report.png", *(f"pictures/{file.name}" for file in DOCS.glob("pictures/*.svg"))}
    assert {name for name in found if f"]({name})" not in index} == set()


def test_no_two_pages_have_the_same_name() -> None:
    """`explain` finds a page without its folder."""
    names = [page.stem for page in DOCS.rglob("*.md")]
    assert [name for name in names if names.count(name) > 1] == []


def test_the_reference_has_every_field_of_the_spec() -> None:
    fields = section((DOCS / "reference/spec.md").read_text(), "Fields").partition("\n### ")[0]
    named = {name for cell in first_cells(fields) for name in re.findall(r"`(\w+)[`.]", cell)}
    assert sorted(named) == sorted(schema.SpecSection.model_fields)


def test_the_table_of_consents_has_each_one_once() -> None:
    cells = first_cells((DOCS / "reference/consents.md").read_text())
    assert [cell.strip("`") for cell in cells] == sorted(HazardKind)


def test_the_consents_that_need_no_token_are_named() -> None:
    (sentence,) = re.findall(r"need no token: .*", (DOCS / "reference/consents.md").read_text())
    assert re.findall(r"`(.+?)`", sentence) == sorted(STANDING)


@pytest.mark.parametrize("product", ["redis", "valkey"])
def test_the_tested_engines_are_those_of_the_tests(product: str) -> None:
    (cell,) = re.findall(rf"\| {product.title()} \| ([\d., ]+\d)", (DOCS / "reference/tested.md").read_text())
    assert set(cell.split(", ")) == {series for name, series in RELEASES if name == product}


def test_every_exit_code_is_explained() -> None:
    codes = first_cells(section((DOCS / "start/deploying.md").read_text(), "Exit codes"))
    ours = [0, 1, *(e.exit_code for e in (SpecError, ObservationError, PlanError, ApplyError))]
    assert codes == [*map(str, ours), "129, 130, 143"]


@pytest.mark.parametrize("env", ["ha", "local", "lab", "staging"])
def test_the_environments_that_ship_are_right(env: str) -> None:
    password = "hTq0-Zr7w.correct-horse"
    spec = spec_file.load(ROOT / "inventories" / env / "cluster.yml", env={"SHARDWRIGHT_PASSWORD": password})
    assert spec.name == env


def test_the_full_example_loads_without_a_warning() -> None:
    file = ROOT / "inventories/production/cluster.yml"
    passwords = {name: f"hTq0-Zr7w.correct-horse-{name}" for name in re.findall(r"env: (\w+)", file.read_text())}
    _, warnings = spec_file.load_with_warnings(file, passwords)
    assert not warnings


# --- CI examples -------------------------------------------------------------------------------------------------------


def lines(value: object) -> list[str]:
    """Every line of every text anywhere in a document."""
    if isinstance(value, dict):
        return [line for item in value.values() for line in lines(item)]
    if isinstance(value, list):
        return [line for item in value for line in lines(item)]
    return str(value).splitlines()


@pytest.mark.parametrize("name", CI)
def test_ci_examples_install_what_is_locked(name: str) -> None:
    said = lines([*yaml.safe_load_all((ROOT / "docs" / "ci" / name).read_text())])
    installs = [*dict.fromkeys(line for line in said if "pip install" in line)]
    assert len(installs) == 2
    assert "--require-hashes" in installs[0]
    assert all((ROOT / word).exists() for line in installs for word in line.split() if word.startswith("requirements/"))
    assert not [line for line in said if "strict" in line or "ssh-keyscan" in line]


@pytest.mark.parametrize("name", CI)
def test_ci_examples_show_no_secret(name: str) -> None:
    """Secrets come from variables of the CI system and are in no command line but the one that writes a file."""
    said = lines([*yaml.safe_load_all((ROOT / "docs" / "ci" / name).read_text())])
    commands_with_password = [line for line in said if "PASSWORD" in line and "${{ secrets." not in line]
    assert commands_with_password == []
    assert not [line for line in said if re.search(r"set -x|echo .*(KEY|PASSWORD)", line)]


def test_only_staging_is_deployed_twice() -> None:
    github = yaml.safe_load((DOCS / "ci" / "github-actions.yml").read_text())["jobs"]
    _, gitlab = yaml.safe_load_all((DOCS / "ci" / "gitlab-ci.yml").read_text())
    for job, times in (("staging", 2), ("production", 1), ("by-hand", 1)):
        for steps in (github[job]["steps"], gitlab[job].get("script", gitlab[".deploy"]["script"])):
            assert sum("pyinfra -y" in line for line in lines(steps)) == times, job


def test_the_gitlab_example_reads_the_report_that_runs_write() -> None:
    _, document = yaml.safe_load_all((ROOT / "docs" / "ci" / "gitlab-ci.yml").read_text())
    assert document[".with-report"]["artifacts"]["reports"]["junit"] == "$FOLDER/reports/latest.xml"
    assert "| `latest.xml` | JUnit" in (ROOT / "docs" / "operate/reports.md").read_text()


def test_nothing_installs_shardwright_by_name_from_an_index() -> None:
    """The package is on no index, so the name there could be a stranger's."""
    by_name = re.compile(r"""(?:pipx?|uv tool) install(?: +-\S+)* +["']?shardwright(?![-/\w]| @)""")
    assert by_name.search('pip install -U "shardwright[bundle]"')
    sources = [file for suffix in ("py", "toml", "sh") for file in (ROOT / "src").rglob(f"*.{suffix}")]
    files = [*pages(), *(DOCS / "ci").iterdir(), *sources]
    assert [file for file in files if by_name.search(file.read_text())] == []
