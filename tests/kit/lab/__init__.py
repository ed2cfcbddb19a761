"""The test lab: real Debian hosts (systemd, sshd, apt) on one machine, each in a network namespace of its own.

Standard library only, so that it works from a clean checkout before anything is installed.
"""

from tests.kit.lab.common import LabError, Unavailable
from tests.kit.lab.faults import Faults
from tests.kit.lab.lab import Lab, LabHost

__all__ = ["Faults", "Lab", "LabError", "LabHost", "Unavailable"]
