"""The options and the run that the search and its benchmark share."""

from __future__ import annotations

import shutil
import signal
import sys
import tempfile
from pathlib import Path

from tests.docs.pages import ROOT
from tests.faults.power.search import search
from tests.kit.lab import Lab, Unavailable
from tests.kit.scheduling import parse_part
from tests.released.record import check_out


def add_options(parser, cuts):
    add = parser.add_argument
    add("--seed", type=int, default=1, help="chooses the deployments and the histories")
    add("--cuts", type=int, default=cuts)
    add("--only", type=int, nargs="+", metavar="NUMBER", help="play only these of the cuts")
    add("--part", type=parse_part, default=(1, 1), metavar="K/N", help="play every Nth series; parts can run at once")
    add("--logs", type=Path, help="where failed cuts keep their files; default: the temporary directory")


def play(options, cuts, release=None):
    """Play the chosen cuts in a lab of their own. Prints and yields each verdict."""
    if reason := Lab.available():
        sys.exit(reason)
    part, parts = options.part
    cuts = [cut for cut in cuts if cut.series % parts == part - 1]
    if options.only:
        cuts = [cut for cut in cuts if cut.number in options.only]
    if options.logs:
        options.logs.mkdir(parents=True, exist_ok=True)
    directory = Path(tempfile.mkdtemp(prefix=f"power-{options.seed}-", dir=options.logs)).resolve()
    source = check_out(release, directory / "release").parent if release else ROOT / "src"
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    lab = Lab.of_this_run("power")
    try:
        for verdict in search(lab, cuts, directory, source):
            print(verdict, flush=True)
            if verdict.problems:
                print(f"  logs: {directory}/cut-{verdict.cut.number}", flush=True)
            yield verdict
    except Unavailable as reason:
        sys.exit(str(reason))
    finally:
        lab.down()
    if not any(directory.glob("cut-*")):
        shutil.rmtree(directory)
