"""`scripts/as-nobody`. If it fails, scripts/test runs the fast tests as root, and passes."""

from __future__ import annotations

from pathlib import Path

from tests.kit.privileges import MOUNT, needs_root
from tests.scripts.checkout import Checkout

COMMAND = 'id -un; cat file; touch file 2>/dev/null || echo read-only; ls ..; touch "$HOME/own" && echo "$HOME"; exit 7'


@needs_root(MOUNT)
def test_nobody_reads_a_checkout_in_a_closed_folder_and_nothing_beside_it(checkout: Checkout) -> None:
    checkout.write("file", "its text\n")
    checkout.write("../private", "")
    checkout.root.chmod(0o755)
    checkout.root.parent.chmod(0o700)
    ran = checkout.run("scripts/as-nobody", "sh", "-c", COMMAND)
    assert ran.code == 7, ran
    *said, home = ran.said.splitlines()
    assert said == ["nobody", "its text", "read-only", "checkout"]
    assert not Path(home).exists()
