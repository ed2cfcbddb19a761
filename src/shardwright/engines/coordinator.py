"""The coordinator of valkey-search: a port on all addresses that asks for no password, in every mode.

The facts are those of src/coordinator/util.h, src/valkey_search.cc and vmsdk/src/module_config.cc in
valkey-io/valkey-search.
"""

from __future__ import annotations

from collections.abc import Iterable

from shardwright.model.server_modules import Module

OFFSET = 20_294
_ARGUMENT, _SETTING = "--use-coordinator", "search.use-coordinator"


def has_coordinator(modules: Iterable[Module]) -> bool:
    """Whether the arguments or settings of a module turn it on. The argument takes no value."""
    for module in modules:
        if _ARGUMENT in module.arguments or dict(module.settings).get(_SETTING, "no").lower() != "no":
            return True
    return False


def coordinator_port(port: int) -> int:
    """Its port, from the server's TLS port, or else its plain one. The module has that exception for 6378."""
    return port + OFFSET + (1 if port == 6378 else 0)
