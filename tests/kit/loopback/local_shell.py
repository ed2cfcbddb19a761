"""`local_shell`: a real shell that runs the scripts of every host on this machine."""

from shardwright.platforms.hosts.control.host_shell import HostShell
from shardwright.platforms.hosts.control.ssh_connections import SshConnections


class _Here(SshConnections):
    def _is_local(self, host):
        return True


def local_shell() -> HostShell:
    return HostShell(_Here())
