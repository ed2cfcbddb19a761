"""`GuestConnections`: lets `HostShell` run scripts in a `Guest`, which has no sshd."""

from tests.kit.lab.guest import Guest

from shardwright.platforms.hosts.bootstrap import COMMAND, Root


class GuestConnections:
    def __init__(self, guest: Guest) -> None:
        self._guest = guest

    def root(self, host):
        return Root()

    def run(self, host, stdin, seconds):
        return self._guest.run(host, COMMAND, b"".join(stdin).decode(), seconds)
