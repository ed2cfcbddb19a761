"""The examples of the last release's manual work with today's code, after the changelog's upgrade steps.

The tutorial runs. The other examples name hosts that are not ours, so they are only read.
"""

import ast
import importlib
import inspect
import re
import shlex
import subprocess

import click
import pytest
import yaml
from click.testing import CliRunner
from pydantic import ValidationError
from tests.docs.pages import ROOT, blocks, first_cells, section
from tests.docs.tutorial import play
from tests.released.readers import parse_command
from tests.released.record import RELEASES
from tests.released.upgrades import LAST

from shardwright import deploys
from shardwright.app.options.parse_request import parse_request
from shardwright.frontends.cli import main
from shardwright.frontends.pyinfra.global_arguments import GlobalArguments
from shardwright.model.run import Command
from shardwright.spec.schema.document import SpecSection

UPGRADE_STEPS = {r"(restore --from \S+) (--allow serves-partial-data)": r"\1 --into running \2"}
"""The changelog's steps that concern an example, each as a pattern and its replacement."""


def git(*words):
    return subprocess.check_output(["git", *words], cwd=ROOT, text=True, timeout=60)


@pytest.fixture(scope="module")
def files():
    return git("ls-tree", "-r", "--name-only", RELEASES[LAST], "README.md", "docs/").split()


@pytest.fixture(scope="module")
def manual(files):
    """The pages that teach, by their paths."""
    paths = [path for path in files if path.endswith(".md") and not path.startswith("docs/reference/")]
    pages = {path: git("show", f"{RELEASES[LAST]}:{path}") for path in paths}
    for pattern, replacement in UPGRADE_STEPS.items():
        assert any(re.search(pattern, text) for text in pages.values()), pattern
        pages = {path: re.sub(pattern, replacement, text) for path, text in pages.items()}
    return pages


def command_lines(text):
    """The words after `shardwright` in each block of commands, and those of each restore in a sentence."""
    lines = re.findall(r"(?m)^ {4,}shardwright (\w.*)", text)
    lines += re.findall(r"(?m)^shardwright (\w.*)", "".join(blocks(text, "sh")))
    lines += re.findall(r"`(restore --from [^`]+)`", text)
    return [shlex.split(re.split(r" (?:[|>#]|\.\.\.|\\$)", line)[0]) for line in lines]


def test_its_commands_are_accepted(manual):
    lines = [words for text in manual.values() for words in command_lines(text)]
    assert len(lines) > 150
    refused = []
    for words in lines:
        try:
            name, options = parse_command(words)
        except click.UsageError as error:
            refused.append(f"{shlex.join(words)}: {error}")
            continue
        if name == "restore":  # its options must also fit together
            given = {key: options[key] for key in ("into", "keys", "shard") if isinstance(options.get(key), str)}
            consents = ",".join(options.get("allow", ()))
            parse_request(Command.RESTORE, given | {"from_backup": "backups", "allow": consents})
    assert refused == []


def test_its_scripts_find_their_imports_and_arguments(manual):
    scripts = [ast.parse(block) for text in manual.values() for block in blocks(text, "python")]
    nodes = [node for script in scripts for node in ast.walk(script)]
    imports = [node for node in nodes if isinstance(node, ast.ImportFrom) and node.module.startswith("shardwright")]
    assert len(imports) > 5
    for node in imports:
        assert {alias.name for alias in node.names} <= set(importlib.import_module(node.module).__all__)
    calls = [node for node in nodes if isinstance(node, ast.Call) and getattr(node.func, "id", "") in deploys.__all__]
    assert len(calls) > 2
    for call in calls:
        known = {*inspect.signature(getattr(deploys, call.func.id)).parameters, *GlobalArguments.__annotations__}
        assert {keyword.arg for keyword in call.keywords} <= known


def test_its_examples_of_cluster_yml_have_only_known_fields(manual):
    reference = section(git("show", f"{RELEASES[LAST]}:docs/reference/spec.md"), "Fields").partition("\n### ")[0]
    fields = {name for cell in first_cells(reference) for name in re.findall(r"`(\w+)[`.]", cell)}
    examples = [one for text in manual.values() for block in blocks(text, "yaml") for one in yaml.safe_load_all(block)]
    specs = [one for one in examples if isinstance(one, dict) and one.keys() <= fields]
    assert len(specs) > 20
    unknown = []
    for spec in [*specs, {"kubernetes": {"nonsense": 1}}]:
        try:
            SpecSection.model_validate(spec)
        except ValidationError as error:  # most examples show only a part of the file
            unknown += [problem["loc"] for problem in error.errors() if problem["type"] == "extra_forbidden"]
    assert unknown == [("kubernetes", "nonsense")]


def test_its_pages_and_topics_are_explained(manual):
    topics = {topic for text in manual.values() for topic in re.findall(r"shardwright explain ([a-z-]+)", text)}
    topics |= {path for path in manual if path.startswith("docs/")}
    assert [topic for topic in sorted(topics) if CliRunner().invoke(main, ["explain", topic]).exit_code] == []


def test_files_that_users_apply_or_copy_keep_their_paths(files):
    copied = [file for file in files if file.endswith((".yml", ".yaml", ".json"))]
    assert copied
    assert [file for file in copied if not (ROOT / file).is_file()] == []


@pytest.mark.long
@pytest.mark.engine
@pytest.mark.timeout(1500)
def test_its_tutorial_runs(manual, tmp_path):
    """Messages may be worded differently. A step fails exactly if the page shows an error."""
    for typed, shown, printed in play(manual["docs/start/tutorial.md"], tmp_path):
        has_failed = bool(re.search(r"(?m)^FAILED \d+$", printed))
        assert has_failed == ("error" in shown.lower()), f"{typed}\n{printed}"
