"""The coordinator of valkey-search: a port on all addresses that asks for no password, in every mode.

The facts are those of src/coordinator/util.h and src/valkey_search.cc in valkey-io/valkey-search.
"""

from __future__ import annotations

from collections.abc import Iterable
from itertools import pairwise

from shardwright.model.server_modules import Module

OFFSET = 20_294
_ARGUMENT, _SETTING = "--use-coordinator", "search.use-coordinator"
_OFF = ("no", "false")


def has_coordinator(modules: Iterable[Module]) -> bool:
    """Whether the arguments or settings of a module turn it on. The argument alone means yes."""
    for module in modules:
        if dict(module.settings).get(_SETTING, "no").lower() not in _OFF:
            return True
        for word, following in pairwise((*map(str.lower, module.arguments), "")):
            name, _, value = word.partition("=")
            if name == _ARGUMENT and (value or following) not in _OFF:
                return True
    return False


def coordinator_port(port: int) -> int:
    """Its port, from the server's TLS port, or else its plain one. The module has that exception for 6378."""
    return port + OFFSET + (1 if port == 6378 else 0)
