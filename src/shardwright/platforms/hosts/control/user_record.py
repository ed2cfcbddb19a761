"""`HostUserRecord`: the users that deploys have written into the hosts' files.

Before `apply.sh` replaces a configuration, it notes the users in ``PORT.named``. `gather.sh` reads them with those of the
present file, so reading costs no round trip.
"""

from __future__ import annotations

import shlex
from collections.abc import Callable, Collection, Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass

from shardwright.errors import ShardwrightError
from shardwright.parallel import run_parallel
from shardwright.platforms.hosts.control.host_access import HostInspection
from shardwright.ports import Shell

SECONDS = 20.0
_PREFIX = "user:"


@dataclass(frozen=True, slots=True)
class HostUserRecord:
    """A `ports.UserRecord` of the hosts that the run has looked at."""

    shell: Shell
    hosts: Callable[[], Iterable[HostInspection]]

    def read(self) -> set[str]:
        """See `ports.UserRecord.read`."""
        return {name for host in self.hosts() for name in _users(host)}

    def note(self, declared: Collection[str]) -> None:
        """See `ports.UserRecord.note`."""
        words = shlex.join(f"{_PREFIX}{name}" for name in declared)
        lacking = [host for host in self.hosts() if not _users(host).issuperset(declared)]
        self._for_each_file(f'printf "%s\\n" {words} >>"$file"', lacking)

    def forget(self, declared: Collection[str]) -> None:
        """See `ports.UserRecord.forget`."""
        outdated = [host for host in self.hosts() if _users(host).difference(declared)]
        self._for_each_file(f'''[ ! -f "$file" ] || sed -i '/^{_PREFIX}/d' "$file"''', outdated)

    def _for_each_file(self, command: str, hosts: Sequence[HostInspection]) -> None:
        """A host that fails here is reported by the next stage that needs it. The record of one host is enough."""

        def run_on(host: HostInspection) -> None:
            blueprint, state = host.blueprint_and_state
            configs = [one.config for one in blueprint.instances if one.name in dict(state.named)]
            if files := shlex.join(config.removesuffix("conf") + "named" for config in configs):
                with suppress(ShardwrightError):
                    self.shell.change(host.spec, f"for file in {files}; do {command}; done", seconds=SECONDS)

        run_parallel(run_on, [host for host in hosts if host.seen is not None])


def _users(host: HostInspection) -> set[str]:
    users: set[str] = set()
    for _, words in host.state.named if host.state is not None else ():
        users.update(word.removeprefix(_PREFIX) for word in words if word.startswith(_PREFIX))
    return users
