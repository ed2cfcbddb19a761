"""`look`: finds out what runs at an address, and reads all of its servers and Sentinels. Read-only."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import closing
from dataclasses import dataclass, field

from shardwright.adapters.bounded_stream import Connect
from shardwright.adapters.clock import RealClock
from shardwright.adapters.resp import RespTransport
from shardwright.adapters.undeclared_seats import AnnouncedAddresses
from shardwright.app.adopt.adopted_spec import AdoptedSpec, adopted_spec
from shardwright.app.adopt.details import Details, read_details, read_sentinel_users
from shardwright.app.adopt.sentinels import not_single, sentinel_spec
from shardwright.members.replication.observed_server import ObservedServer
from shardwright.model.auth_state import DEFAULT
from shardwright.model.endpoint import Endpoint
from shardwright.model.login import Login
from shardwright.model.seat import Seat
from shardwright.model.wire import Command, Silence
from shardwright.modes.cluster.adopt_refusals import spares_of
from shardwright.modes.cluster.control.observation.discover import discover
from shardwright.modes.sentinel.control.discover import discover as discover_sentinels
from shardwright.ports import Answer
from shardwright.server.accounts import User


@dataclass(frozen=True, slots=True)
class Found:
    """The spec for the layout and the settings, and what the servers and Sentinels report beyond these."""

    adoption: AdoptedSpec
    views: Mapping[Seat, ObservedServer]
    details: Details
    sentinel_users: Mapping[Seat, Mapping[str, User]] = field(default_factory=dict, repr=False)


def look(
    door: tuple[str, int], name: str, login: Login | None, connect: Connect, *, standalone: bool, encrypted: bool
) -> Found:
    """Read whatever runs at `door`. `encrypted`: whether `connect` uses TLS.

    Raises:
        ObservationError: a server gave no view.
        PlanError: a spec can't describe the layout.
    """
    places = AnnouncedAddresses()
    first = places.seat_at(*door, 0)
    with closing(_EitherLogin(places, login, connect)) as transport:
        state = discover_sentinels(transport, first, places.seat_at)
        if state is not None:
            details = read_details(transport, state.servers)
            password = login.password if login else None
            adoption = sentinel_spec(name, state, password, standalone=standalone, encrypted=encrypted)
            return Found(adoption, state.servers, details, read_sentinel_users(transport, state.sentinels))
    found = look_at_cluster(first, places, name, login, connect, encrypted=encrypted)
    if standalone:
        raise not_single(str(first))
    return found


def look_at_cluster(
    first: Seat,
    places: AnnouncedAddresses,
    name: str,
    login: Login | None,
    connect: Connect | None,
    *,
    encrypted: bool = False,
) -> Found:
    """Read the cluster of the node at `first`. Raises the errors of `look`."""
    password = login.password if login else None
    is_default = login is None or login.user == DEFAULT
    sent = Login(password, "") if password and is_default else login  # without a name, an open server rejects it
    with closing(RespTransport(places, sent, connect=connect)) as transport:
        found = discover(transport, RealClock(), first, places.seat_at, password)
        spares = spares_of(found.state)
        views = {seat: view for seat, view in found.observation.views.items() if seat not in spares}
        details = read_details(transport, views)
    shares_password = is_default and all(one.config.get("masteruser") in ("", DEFAULT) for one in details.values())
    unlike = found.unlike.difference(spares) if shares_password else ()
    adoption = adopted_spec(name, found.observation, password=password, unlike=unlike, encrypted=encrypted)
    return Found(adoption, views, details)


class _EitherLogin:
    """A `ports.Transport` that logs in as `default` where the named user is refused: Sentinels often lack that user.

    With the user's name, a Sentinel that has no password accepts any.
    """

    def __init__(self, places: AnnouncedAddresses, login: Login | None, connect: Connect | None) -> None:
        logins = dict.fromkeys((login, Login(login.password) if login else None))
        self._transports = [RespTransport(places, one, connect=connect) for one in logins]

    def ask(self, requests: Mapping[Seat, Sequence[Command]], *, timeout: float) -> dict[Seat, Answer]:
        """See `ports.Transport.ask`."""
        answers: dict[Seat, Answer] = {}
        for transport in self._transports:
            answers |= transport.ask(requests, timeout=timeout)
            refused = (
                seat for seat, one in answers.items() if isinstance(one, Silence) and one.reason == "unauthorised"
            )
            requests = {seat: requests[seat] for seat in refused}
        return answers

    def endpoint(self, seat: Seat) -> Endpoint:
        """See `ports.Transport.endpoint`."""
        return self._transports[0].endpoint(seat)

    def close(self) -> None:
        """See `ports.Transport.close`."""
        for transport in self._transports:
            transport.close()
