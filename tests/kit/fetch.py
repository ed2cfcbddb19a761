"""Fetches and builds what the tests need, before they start: `python -m tests.kit.fetch [--long]`.

Then no test spends its time limit on a download, and no build takes the processor from a test. A test that runs without
this gets the same things by the same functions, each under a lock.
"""

from __future__ import annotations

import sys
import time
from collections.abc import Callable, Iterator
from functools import partial

import pytest
from tests.kit import clients
from tests.kit.engines import modules, releases
from tests.kit.lab import Lab, LabError, Unavailable, disk, guest, root, rpms
from tests.kit.lab.added_layers import PREINSTALLED, STAND_IN, STAND_IN_DNF5
from tests.kit.lab.guest_kernel import fastest_kernel
from tests.kit.monitoring.grafana_schema import grafana_schema
from tests.kit.pods import official_images
from tests.kit.projects import other_ansibles


def needs(long: bool) -> Iterator[tuple[str, Callable[[], object]]]:
    """The name of each thing, and the function that gets it."""
    for product, series in (*releases.RELEASES, releases.FORKED):
        yield f"{product} {series}", partial(releases.release_or_skip, product, series)
    for library in (*(clients.LIBRARIES if long else clients.IN_EVERY_RUN), *clients.JOB_QUEUES):
        yield library, partial(clients.program, library)
    for name in other_ansibles.ANSIBLES if long else ():
        yield f"the {name} Ansible", partial(other_ansibles.installed, name)
    yield "Grafana's schema", grafana_schema
    if long:
        yield "RediSearch", modules.redisearch
    if reason := Lab.available():
        yield "test hosts", partial(pytest.skip, reason)
        return
    for suite in ("bookworm", PREINSTALLED, STAND_IN, *[STAND_IN_DNF5, "trixie"] * long):
        yield f"hosts with {suite}", partial(root.ensure_layers, suite)
    yield "disks with XFS", partial(disk.require_file_system, "xfs")
    yield "tools for RPMs", rpms.install_rpm_tools
    yield "User-Mode Linux", guest.install_guest_tools
    yield "an NFS server", guest.install_nfs_server
    if long:
        yield "a faster User-Mode Linux", fastest_kernel
        yield "busybox with musl", official_images.musl_busybox


def main(long: bool) -> int:
    """Returns 1 if a build failed. What this machine can't get is no failure: its tests are skipped with the reason."""
    failed = False
    for name, get in needs(long):
        began = time.monotonic()
        try:
            get()
        except (pytest.skip.Exception, Unavailable) as reason:
            print(f"{name}: not available: {reason}", flush=True)
        except LabError as error:
            print(f"{name}: FAILED: {error}", flush=True)
            failed = True
        else:
            print(f"{name}: {time.monotonic() - began:.0f} s", flush=True)
    return int(failed)


if __name__ == "__main__":
    sys.exit(main(long="--long" in sys.argv[1:]))
