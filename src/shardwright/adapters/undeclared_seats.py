"""`AnnouncedAddresses`: makes seats for undeclared servers, from the addresses that they announce."""

from __future__ import annotations

from shardwright.errors import ObservationError
from shardwright.model.endpoint import Endpoint
from shardwright.model.seat import Seat


class AnnouncedAddresses:
    """`ports.Addresses` for the seats that `seat_at` has made."""

    def __init__(self) -> None:
        self._endpoints: dict[Seat, Endpoint] = {}

    def seat_at(self, host: str, port: int, bus_port: int) -> Seat:
        """Make a seat for the server at this address, such as ``10.0.0.3:6379``. `host` also counts as its machine."""
        endpoint = Endpoint(host, port, bus_port)
        seat = Seat(str(endpoint), host)
        self._endpoints[seat] = endpoint
        return seat

    def endpoint(self, seat: Seat) -> Endpoint:
        """See `ports.Addresses.endpoint`."""
        if seat not in self._endpoints:
            raise ObservationError("address-unknown", f"{seat} has no address: no server has announced one")
        return self._endpoints[seat]
