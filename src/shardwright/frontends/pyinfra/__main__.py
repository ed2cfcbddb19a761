"""Runs pyinfra for `shardwright deploy | remove | drill`, without pyinfra's own lines unless they are asked for.

    python -m shardwright.frontends.pyinfra VERB quiet|verbose[,full] ARGUMENTS-OF-PYINFRA

Warnings, errors and the names of the user's own operations are always shown.
"""

from __future__ import annotations

from shardwright.frontends.pyinfra.program import run_pyinfra  # isort: skip

import logging
import os
import sys

from shardwright.frontends.pyinfra.command_line import CommandLine
from shardwright.frontends.pyinfra.host_keys import check_host_keys
from shardwright.model.run import Command

_STARTS = "Starting operation"


class _Quiet(logging.Filter):
    """Drops pyinfra's narration, and all that it says about shardwright's own operations, which report by themselves."""

    ours = False

    def filter(self, record: logging.LogRecord) -> bool:
        """Whether to show the line."""
        text = record.getMessage()
        if _STARTS in text:
            self.ours = "shardwright: " in text or any(name in text for name in CommandLine.stage_names)
            return not self.ours
        return record.levelno >= logging.WARNING and not (self.ours and "executed 0 commands" in text)


if __name__ == "__main__":
    CommandLine.command = Command(sys.argv.pop(1))
    output = sys.argv.pop(1).split(",")
    CommandLine.narrates, CommandLine.lists_steps = "quiet" not in output, "full" in output
    if not CommandLine.narrates:
        os.environ.setdefault("PYINFRA_PROGRESS", "off")
        logging.getLogger("pyinfra").addFilter(_Quiet())
    check_host_keys()  # the inventory may be the user's own
    sys.argv[0] = "pyinfra"
    sys.exit(run_pyinfra())
