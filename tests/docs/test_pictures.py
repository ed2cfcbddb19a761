"""docs/pictures is generated from scripts/pictures. To write it: SHARDWRIGHT_UPDATE_GOLDEN=1."""

import os
import re
from xml.etree import ElementTree

import pytest
from scripts.pictures import decisions, layouts, timelines
from tests.docs.pages import ROOT, pages

FOLDER = ROOT / "docs/pictures"
PICTURES = {
    "cut-over.svg": timelines.cut_over,
    "guard-decision.svg": decisions.guard_decision,
    "kubernetes-objects.svg": layouts.kubernetes_objects,
    "rolling-restart.svg": timelines.rolling_restart,
    "two-sites.svg": layouts.two_sites,
    "what-runs-where.svg": layouts.what_runs_where,
    "which-restore.svg": decisions.which_restore,
}


@pytest.mark.parametrize("name", PICTURES)
def test_the_picture_is_up_to_date(name):
    svg = PICTURES[name]().svg()
    if os.environ.get("SHARDWRIGHT_UPDATE_GOLDEN"):
        (FOLDER / name).write_text(svg, "utf-8")
    assert (FOLDER / name).read_text("utf-8") == svg


@pytest.mark.parametrize("name", PICTURES)
def test_the_picture_has_no_element_that_loads_a_file(name):
    tags = {element.tag.partition("}")[2] for element in ElementTree.parse(FOLDER / name).iter()}
    assert tags <= {"svg", "title", "marker", "path", "rect", "text", "polyline"}


def test_a_page_shows_and_describes_each_picture():
    text = "".join(page.read_text("utf-8") for page in pages())
    shown = set(re.findall(r"!\[[^]]+\]\(\.\./pictures/([^)]+)\)", text))
    assert shown == {file.name for file in FOLDER.iterdir()}
