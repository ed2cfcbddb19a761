"""A host that is off gets one login a run."""

from contextlib import suppress
from types import SimpleNamespace

import pytest

from shardwright.errors import ObservationError
from shardwright.platforms.hosts.control.unreachable_hosts import OneLoginTry

HOST = SimpleNamespace(name="cache-1")


class Logins:
    """Each try has the next of `codes` as its error; an empty one works."""

    def __init__(self, *codes):
        self.codes, self.tries = codes, 0

    def run(self, *_):
        self.tries += 1
        if code := self.codes[self.tries - 1]:
            raise ObservationError(code, "cache-1: timed out")

    stream = run


@pytest.mark.parametrize(
    ("codes", "tries"),
    [(["host-unreachable"] * 3, 1), (["", "host-unreachable", ""], 3), (["session-refused", "", ""], 3)],
    ids=["off", "lost for a moment", "another error"],
)
def test_only_a_host_that_has_never_answered_is_given_up(codes, tries):
    logins = Logins(*codes)
    connections = OneLoginTry(logins)
    with suppress(ObservationError):
        connections.stream(HOST, 1)
    for _ in range(2):
        with suppress(ObservationError):
            connections.run(HOST, [b":"], 1)
    assert logins.tries == tries
