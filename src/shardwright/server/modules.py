"""Reads what a server says about its modules, and compares them with those of `cluster.yml`. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import pairwise

from shardwright.engines import quote, tables
from shardwright.engines.known_modules import BUILT_IN, own_names
from shardwright.model.masking import MASK, is_secret_name
from shardwright.model.server_modules import Module, ModuleState, SearchIndexes
from shardwright.model.wire import Command, Reply
from shardwright.model.wording import count, listed
from shardwright.server.replies import number, printable

LIST_MODULES: Command = ("MODULE", "LIST")
MODULE_INFO: Command = ("INFO", "modules")
LIST_INDEXES: Command = ("FT._LIST",)
LOAD = "loadmodule"
_LOGIN = re.compile("pass|auth$|credential", re.IGNORECASE)


def read_modules(reply: Reply) -> tuple[ModuleState, ...] | None:
    """Parse the reply to `LIST_MODULES`, without the modules that are built in; None if the server refused it."""
    if not isinstance(reply, list):
        return None
    modules = (_module(row) for row in reply if isinstance(row, list))
    return tuple(sorted((module for module in modules if module.name not in BUILT_IN), key=str))


def _module(row: list[Reply]) -> ModuleState:
    fields = dict(zip(map(_text, row[::2]), row[1::2], strict=False))
    version, arguments = fields.get("ver"), fields.get("args")
    return ModuleState(
        name=printable(_text(fields.get("name"))),
        version=version if isinstance(version, int) else 0,
        path=printable(_text(fields.get("path")), 4096),
        arguments=tuple(map(_text, arguments)) if isinstance(arguments, list) else (),
    )


def _text(reply: Reply | None) -> str:
    return reply.decode("utf-8", "replace") if isinstance(reply, bytes) else ""


def loaded_module(loaded: Iterable[ModuleState] | None, name: str) -> ModuleState | None:
    """The loaded module with this name in `MODULE LIST`; None if there is none, or the server does not tell."""
    return next((module for module in loaded or () if module.name == name), None)


def may_have_module(loaded: Iterable[ModuleState] | None, name: str) -> bool:
    """Whether a server has this module, or does not list its modules."""
    return loaded is None or loaded_module(loaded, name) is not None


def count_indexes(info: Mapping[str, str]) -> int:
    """The number of search indexes, from the fields of `MODULE_INFO`. RediSearch 1 reports none: its indexes are keys."""
    return number(info, "search_number_of_indexes")


def index_names(reply: Reply) -> frozenset[str]:
    """Parse the reply to `LIST_INDEXES`; empty if the server refused it."""
    names = reply if isinstance(reply, list) else ()
    return frozenset(name.decode("utf-8", "backslashreplace") for name in names if isinstance(name, bytes))


def lacked_indexes(found: SearchIndexes, wanted: SearchIndexes) -> str:
    """Those of `wanted` that `found` lacks for certain, such as ``the search index 'books'``; empty if there are none."""
    absent = sorted(wanted.names - found.names)
    unnamed = found.count - len(found.names)
    if absent and not unnamed:
        noun = "search index" if len(absent) == 1 else "search indexes"
        return f"the {noun} {listed(repr(printable(name, 100)) for name in absent)}"
    # An index without a known name may be any of the wanted ones.
    least = max(len(absent) - unnamed, wanted.count - found.count)
    return count(least, "search index", "search indexes") if least > 0 else ""


def load_lines(modules: Iterable[Module]) -> Iterator[str]:
    """The `loadmodule` lines of a configuration."""
    for module in modules:
        yield " ".join((LOAD, *map(quote, (module.path, *module.arguments))))


def module_lines(modules: Sequence[Module]) -> tuple[str, ...]:
    """The lines that load these modules, and those of their settings."""
    settings = (f"{name} {quote(value)}" for module in modules for name, value in module.settings)
    return (*load_lines(modules), *settings)


def is_module_setting(name: str) -> bool:
    """Whether a directive is none of the engines' own."""
    return not any(table.get(name) for product in ("redis", "valkey") for table in tables(product))


def is_secret_setting(name: str) -> bool:
    """Whether the name of a module's setting suggests a password. No module says which of its settings are secret."""
    return (is_secret_name(name) or _LOGIN.search(name) is not None) and is_module_setting(name)


def shown_value(name: str, value: str) -> str:
    """The value of a directive for a message. Any argument of a module may be a password, so only paths stay."""
    if name != LOAD:
        return MASK if is_secret_setting(name) else value
    words = value.split()
    shown = words[:1]
    for word in words[1:]:
        # The values of several lines may be joined.
        if word.startswith("/") and word.endswith(".so"):
            shown.append(word)
        elif shown[-1] != MASK:
            shown.append(MASK)
    return " ".join(shown)


def has_module_secret(text: str) -> bool:
    """Whether a text loads modules, and gives one of them arguments or a secret setting."""
    lines = [words for words in map(str.split, text.splitlines()) if words]
    loads = [words for words in lines if words[0] == LOAD]
    if not loads:
        return False
    return any(len(words) > 2 for words in loads) or any(is_secret_setting(words[0]) for words in lines)


def entry_of(loaded: ModuleState, wanted: Iterable[Module]) -> Module | None:
    """The entry of `cluster.yml` that stands for a loaded module: it has the same path or name."""
    return next((one for one in wanted if one.path == loaded.path or loaded.name in own_names(one.name)), None)


def missing_modules(wanted: Sequence[Module], loaded: Iterable[ModuleState]) -> tuple[Module, ...]:
    """The wanted modules that a server has not loaded, from any file."""
    found = {entry_of(module, wanted) for module in loaded}
    return tuple(module for module in wanted if module not in found)


def removed_modules(wanted: Sequence[Module], loaded: Iterable[ModuleState] | None) -> tuple[ModuleState, ...]:
    """The loaded modules that a server would not have after a restart."""
    return tuple(module for module in loaded or () if entry_of(module, wanted) is None)


def module_differences(wanted: Sequence[Module], loaded: Sequence[ModuleState] | None) -> Iterator[str]:
    """What a restart would change about a server's modules, in words. Nothing if its modules are unknown."""
    if loaded is None:
        return
    for absent in missing_modules(wanted, loaded):
        yield f"it has not loaded {absent.path}"
    for module in loaded:
        entry = entry_of(module, wanted)
        if entry is None:
            yield f"it has the module {module}, which cluster.yml does not list"
        elif entry.path != module.path:
            yield f"it has the module {module}, wanted {entry.path}"
        elif entry.arguments != module.arguments:
            yield f"it has the module {module.name} with other arguments"


def may_have_rules(info: object) -> bool:
    """Whether a time series has compaction rules, by its reply to TS.INFO. One that does not tell may have some."""
    fields = pairwise(info) if isinstance(info, list) else ()
    return not any(name in ("rules", b"rules") and rules == [] for name, rules in fields)
