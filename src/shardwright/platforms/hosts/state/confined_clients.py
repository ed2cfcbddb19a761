"""Programs that SELinux keeps from the Unix sockets of our servers, and the rules that would admit them. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from shardwright.model.wording import listed
from shardwright.platforms.hosts.state.model import HostState, SocketDenial


def socket_warnings(state: HostState) -> Iterator[tuple[str, str]]:
    """(code, text) if a confined program can't connect. What a takeover would take away is a hazard instead."""
    if denials := [denial for denial in state.socket_denials if not denial.is_loss]:
        yield "selinux-socket", denial_text(denials)


def denial_text(denials: Sequence[SocketDenial]) -> str:
    """Who is kept from which sockets, and the command that admits them."""
    clients = sorted({denial.client for denial in denials})
    names = [f"{client} (php-fpm, Apache, nginx)" if client == "httpd_t" else client for client in clients]
    paths = sorted({denial.path for denial in denials})
    # A module replaces the one of the same name, so each rule gets its own.
    commands = set()
    for one in denials:
        file = f"shardwright-{one.client}-{one.target}.cil"
        rule = f"(allow {one.client} {one.target} ({one.kind} ({one.permission})))"
        commands.add(f"echo '{rule}' >{file} && semodule -i {file}")
    return (
        f"SELinux keeps {listed(names)} from {listed(paths)}: its policy admits them only to the distribution's own "
        f"service; to admit them, run as root there:  {' && '.join(sorted(commands))}"
    )
