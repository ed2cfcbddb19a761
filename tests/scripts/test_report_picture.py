"""`scripts/report-picture`."""

from __future__ import annotations

import shutil

import pytest
from PIL import Image
from tests.kit.projects.environments import ROOT
from tests.scripts.checkout import Checkout

pytestmark = [pytest.mark.browser, pytest.mark.skipif(not shutil.which("chromium"), reason="it needs chromium")]


def test_the_picture_has_the_size_of_the_manuals_and_is_not_blank(checkout: Checkout) -> None:
    (checkout.root / "tests").symlink_to(ROOT / "tests")
    (checkout.root / "docs").mkdir()
    ran = checkout.run("scripts/report-picture")
    assert ran.code == 0, ran
    with Image.open(checkout.root / "docs/report.png") as made, Image.open(ROOT / "docs/report.png") as shown:
        assert made.size == shown.size
        assert len(made.getcolors()) > 100
