"""The entries of `modules` for running servers, with the modules' settings. Pure.

Nobody knows the defaults of a module's settings, so all of them are written.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from shardwright.app.adopt.details import Details
from shardwright.engines.known_modules import BUILT_IN
from shardwright.members.replication.observed_server import ObservedServer
from shardwright.model.loss import Loss
from shardwright.model.seat import Seat
from shardwright.model.server_modules import Module, ModuleState
from shardwright.model.wording import listed
from shardwright.server.modules import is_module_setting

_PREFIXES = {"bf": ("bf-", "cf-"), "timeseries": ("ts-",)}
"""How the settings of Redis 8's modules begin, where that is not the module's name."""
_SECRET = re.compile(r"passw|passphrase|secret|credential", re.IGNORECASE)


@dataclass(frozen=True, slots=True)
class AdoptedModules:
    """The entries, what they can't express, and the names of all settings that belong to a module."""

    modules: tuple[Module, ...]
    losses: tuple[Loss, ...]
    settings: frozenset[str]


def adopted_modules(views: Mapping[Seat, ObservedServer], details: Details) -> AdoptedModules:
    """Return an entry for each module that all servers have loaded in the same way."""
    modules: list[Module] = []
    losses: list[Loss] = []
    known: set[str] = set()
    for name in sorted({name for server in details.values() for name in server.modules} - BUILT_IN):
        loaded = {
            seat: next((one for one in view.modules or () if one.name == name), None) for seat, view in views.items()
        }
        settings = _settings(name, details)
        known |= settings.keys()
        if loss := _loss(name, loaded, details):
            losses.append(loss)
            continue
        lost = {loss.name: loss for loss in _lost_settings(settings)}
        losses += lost.values()
        values = ((setting, min(values)) for setting, values in settings.items() if setting not in lost)
        module = next(filter(None, loaded.values()))
        modules.append(Module(module.path, arguments=module.arguments, settings=tuple(v for v in values if v[1])))
    return AdoptedModules(tuple(modules), tuple(losses), frozenset(known))


def _loss(name: str, loaded: Mapping[Seat, ModuleState | None], details: Details) -> Loss | None:
    subject = f"module:{name}"
    if lacking := [seat for seat in loaded if name not in details[seat].modules]:
        return Loss(subject, f"the module {name}, which {listed(lacking)} has not loaded", "load it on all servers")
    by_hand = "drop it here, and then write it under modules yourself, with its absolute path"
    if unread := [seat for seat, module in loaded.items() if module is None]:
        return Loss(subject, f"the module {name}: {listed(unread)} refuses MODULE LIST", by_hand)
    lines = {" ".join((module.path, *module.arguments)): seat for seat, module in loaded.items() if module}
    if len(lines) > 1:
        return Loss(subject, f"the module {name}, whose path or arguments differ on {listed(lines.values())}", by_hand)
    path = next(filter(None, loaded.values())).path
    return None if path.startswith("/") else Loss(subject, f"the module {name} at the relative path {path}", by_hand)


def _settings(module: str, details: Details) -> dict[str, set[str]]:
    """The values that the servers have for each setting of a module."""
    prefixes = (f"{module.lower()}.", f"{module.lower()}-", *_PREFIXES.get(module, ()))
    values: dict[str, set[str]] = {}
    for server in details.values():
        for name, value in sorted(server.config.items()):
            if name.lower().startswith(prefixes) and is_module_setting(name):
                values.setdefault(name, set()).add(value)
    return values


def _lost_settings(settings: Mapping[str, set[str]]) -> Iterator[Loss]:
    for name, values in settings.items():
        if _SECRET.search(name) and any(values):
            remedy = "drop it here, and then write it under the module's settings, where others can read it"
            yield Loss(name, f"the setting {name}, which seems to be a password", remedy)
        elif len(values) > 1:
            yield Loss(name, f"the setting {name}, which differs between the servers", "give all the same value")
