"""The tables of the guard's loops and marks in architecture.md say what the scripts do."""

import re
from collections import defaultdict

from tests.kit.projects.environments import ROOT

SCRIPTS = [file for file in (ROOT / "templates/sh").rglob("*.sh*") if file.name not in ("rule.sh", "seed.sh")]
HOST_SCRIPTS = [*(ROOT / "src/shardwright/platforms/hosts/scripts").glob("*.sh")]
MARK = r"\.shardwright-([a-z-]+)"
VARIABLE = rf"(?m)^ *(\w+)=\S*{MARK}$"
WRITES = r'(write_file|write_as_user|set_first_line|touch( -c| -d "[^"]*")?|mv \S+) \S*$|>\S*$'
REMOVES = r"\b(rm|drop_files) [^&|;]*$"


def table(heading):
    """The rows by their first name. Each cell is the set of its names in backticks."""
    text = (ROOT / "docs/architecture.md").read_text().partition(f"\n| {heading} |")[2].partition("\n\n")[0]
    rows = {}
    for line in text.splitlines()[2:]:
        (name,), *cells = (set(re.findall("`([^`]+)`", cell)) for cell in line.strip("|").split("|"))
        rows[name] = cells
    return rows


def code_of(file):
    """Without comments and messages."""
    return re.sub(r'(?m)(^| )# .*|\b(refuse \S+|unusable|unwritable|hint=) ?"[^"]*"', "", file.read_text())


def uses_of_marks(files):
    """For each mark: the files that write it, read it, and remove it."""
    variables = dict(pair for file in files for pair in re.findall(VARIABLE, code_of(file)))
    uses = defaultdict(lambda: [set(), set(), set()])
    for file in files:
        code = re.sub(VARIABLE, "", code_of(file))
        for variable, mark in variables.items():
            if file.parent.name == "guard":
                code = re.sub(rf"\${variable}\b", f".shardwright-{mark}", code)
        for line in code.splitlines():
            for match in re.finditer(MARK, line):
                writers, readers, removers = uses[match[1]]
                before, name = line[: match.start()], file.name.partition(".")[0]
                if re.search(WRITES, before):
                    writers.add(name)
                elif re.search(REMOVES, before):
                    removers.add(name)
                else:
                    readers.add(name)
    return uses


def test_each_mark_is_listed_with_the_scripts_that_write_read_and_remove_it():
    marks = uses_of_marks(SCRIPTS).keys() - {"probe"}  # that file is gone within one call
    uses = uses_of_marks(SCRIPTS + HOST_SCRIPTS)
    for mark in ("started", "stopped"):
        uses[mark][2] |= uses["st"][2]  # .shardwright-st*
    assert {mark: cells[1:] for mark, cells in table("mark").items()} == {mark: uses[mark] for mark in marks}


def test_each_process_that_is_left_beside_the_server_is_listed_with_the_functions_that_start_it():
    starters = defaultdict(set)
    for file in (ROOT / "templates/sh/guard").glob("*.sh"):
        for function, body in re.findall(r"(?m)^(\w+)\(\)(.*(?:\n .*)*)", code_of(file)):
            for loop in re.findall(r"(?:\(|&& )(?:{ )?(\w+)[^&(\n]* &(?: })?\)", body):
                starters[loop].add(function)
    assert {loop: cells[0] for loop, cells in table("loop").items()} == starters
