"""`naming_vanished_hosts`: says which hosts an inventory has lost, if it now has too few for the spec.

No run starts with such a spec, so no plan would name them. The advice to add hosts alone would mislead.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import closing, contextmanager
from dataclasses import replace
from pathlib import Path

from shardwright.app.environment import Environment, path_of
from shardwright.app.request import Request
from shardwright.errors import Problem, ShardwrightError, SpecError
from shardwright.model.run import Command
from shardwright.spec.load import TooFewHosts
from shardwright.spec.local_files.file_access import may_exist
from shardwright.spec.model import ClusterSpec, Domain


@contextmanager
def naming_vanished_hosts(source: Path | Mapping[str, object], *, passwords: bool = True) -> Iterator[None]:
    """Wrap the reading of a spec. Without `passwords`, no server can be asked."""
    try:
        yield
    except TooFewHosts as error:
        raise (_with_vanished_hosts(error, path_of(source)) if passwords else error) from None


def _with_vanished_hosts(error: TooFewHosts, path: Path) -> SpecError:
    """The error, with one more problem if the servers that are left know members that the inventory lacks.

    It only reads. If no server can be asked, the error stays as it is.
    """
    from shardwright.app.front_end import FrontEnd  # commands that only read the spec don't need these imports
    from shardwright.app.open_session import open_session

    tls = error.spec.tls
    if tls is not None and not tls.ca and not may_exist(Path(tls.own, "ca.crt")):
        return error  # connecting would make a CA
    try:
        environment = Environment(path, _fitting(error.spec))
        with (
            open_session(environment, Request(Command.STATUS), FrontEnd(records=False)) as session,
            closing(session.transport()) as transport,
        ):
            servers = session.mode.vanished(transport)
    except ShardwrightError:
        return error
    if not servers:
        return error
    found = f"the inventory no longer has {', '.join(map(str, servers))}"
    hint = (
        "put their hosts back into the group. To remove a host, add another one, set shardwright_leaving to true for "
        "the old one, and deploy. If it is lost for good, add another one, and deploy with --allow forgets-host"
    )
    problem = Problem("host-vanished", "hosts", found, "every member that holds data", hint, error.problems[0].line)
    return SpecError([problem, *error.problems], file=error.file)


def _fitting(spec: ClusterSpec) -> ClusterSpec:
    """The spec with as few servers as its hosts have room for."""
    servers = sum(len(host.ports) for host in spec.hosts if not host.leaving)
    sentinel = spec.sentinel and replace(spec.sentinel, count=min(spec.sentinel.count, servers))
    return replace(spec, shards=1, replicas=0, spread=Domain.NONE, sentinel=sentinel)
