"""Marks for tests that need more than an ordinary user may do, and a way for root to do less.

Being root says little: in a container, root lacks most capabilities. So each mark tries what its tests will do.
"""

import os
import subprocess
from functools import cache

import pytest

AS_NOBODY = "setpriv --reuid=65534 --regid=65534 --clear-groups"
PROBES = {
    "act as another user": f'f=$(mktemp) && trap \'rm -f "$f"\' EXIT && chown 65534 "$f" && cat "$f" && {AS_NOBODY} true',
    "inspect another user's process (CAP_SYS_PTRACE)": (
        f"{AS_NOBODY} sh -c 'echo $$ && exec yes' | {{ read -r pid && readlink /proc/$pid/cwd; }}"
    ),
    "mount a file system (CAP_SYS_ADMIN)": "unshare --mount mount -t tmpfs none /tmp",
    "change the root directory (CAP_SYS_CHROOT)": "chroot --userspec=1000650000:0 / true",
}
OTHER_USERS, OTHER_PROCESSES, MOUNT, CHROOT = PROBES

OBEYING_MODES = ("setpriv", "--bounding-set=-dac_override,-dac_read_search") if os.geteuid() == 0 else ()
"""The words before a command for which the modes of files count, even if root runs it."""


@cache
def may(action):
    if os.geteuid() != 0:
        return False
    return subprocess.run(["sh", "-c", PROBES[action]], cwd="/", capture_output=True, timeout=120).returncode == 0


def skip_unless_root_may(action):
    """The mark that skips a test. A fast test also needs the marker `root`: see `needs_root`."""
    return pytest.mark.skipif(not may(action), reason=f"it needs a root that may {action}")


def needs_root(action):
    """Decorates a fast test: gives it the marker `root`, and skips it where it can't run."""
    return lambda test: pytest.mark.root(skip_unless_root_may(action)(test))
