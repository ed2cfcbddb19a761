"""The site of a search or a benchmark, with its lab and its directory."""

from __future__ import annotations

import shutil
import signal
import sys
import tempfile
from contextlib import ExitStack, contextmanager
from pathlib import Path

from tests.faults.ends.hosts import Hosts
from tests.faults.ends.loopback import Loopback
from tests.faults.ends.pods import InPods
from tests.faults.ends.site import ROOT
from tests.kit.kubernetes import cluster_for_tests
from tests.kit.lab import Lab
from tests.released.record import check_out


@contextmanager
def open_site(platform, mode, *, release=None, node_timeout=5):
    """Its directory stays if a run has failed."""
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    if platform != "loopback" and (reason := Lab.available()):
        sys.exit(reason)
    directory = Path(tempfile.mkdtemp(prefix="ends-")).resolve()
    print(f"failed runs keep their logs in {directory}", flush=True)
    source = check_out(release, directory / "release").parent if release else ROOT / "src"
    given = (directory / "project", mode, source, node_timeout)
    with ExitStack() as resources:
        if platform == "hosts":
            lab = Lab.of_this_run("ends")
            resources.callback(lab.down)
            site = Hosts(lab, *given)
        elif platform == "pods":
            site = InPods(resources.enter_context(cluster_for_tests()).lab, *given)
        else:
            site = Loopback(*given)
        yield resources.enter_context(site)
    if not any(directory.glob("run-*")):
        shutil.rmtree(directory)
