"""`scripts/site` on a manual of one page. tests/docs/test_site.py builds the real one."""

from __future__ import annotations

from tests.scripts.checkout import Checkout


def test_the_site_is_written(checkout: Checkout) -> None:
    checkout.write("README.md", "# Home\n\n[Index](docs/README.md)\n")
    checkout.write("docs/README.md", "# Index\n\n| pages |\n|---|\n| [Page](page.md) |\n")
    checkout.write("docs/page.md", "# Page\n\nIts only sentence.\n")
    checkout.prepare()
    ran = checkout.run("scripts/site")
    assert ran.code == 0, ran
    assert "Its only sentence." in checkout.read("build/site/docs/page/index.html")
