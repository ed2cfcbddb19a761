"""The field `modules` of `cluster.yml`: its rules, and its value."""

from __future__ import annotations

import re

from shardwright.engines import owner, tables
from shardwright.engines.coordinator import OFFSET, coordinator_port, has_coordinator
from shardwright.engines.known_modules import IN_IMAGES, IN_PACKAGES, KNOWN
from shardwright.model.server_modules import Module
from shardwright.spec.checks.draft import Draft
from shardwright.spec.checks.hosts import ports_of
from shardwright.spec.checks.security import local_path
from shardwright.spec.local_files.file_access import ACCESS_HINT, denial
from shardwright.spec.schema.modules import ModuleSection
from shardwright.spec.schema.security import TlsSection
from shardwright.spec.text.yaml_lines import Path
from shardwright.spec.values.names import nearest, quoted


def check(draft: Draft) -> None:
    """Add the problems of `modules` to the draft."""
    modules: set[str] = set()
    settings: set[str] = set()
    for index, section in enumerate(_sections(draft)):
        at: Path = ("modules", index)
        if section.local and (reason := denial(local_path(draft, section.local))):
            draft.warn("module-file-missing", (*at, "local"), reason, "a file that backups can load", ACCESS_HINT)
        if not section.path and section.name not in KNOWN:
            _refuse_unknown(draft, at, section.name)
            continue
        labels = {_path(draft, section), section.name} - {""}
        if twice := sorted(labels & modules):
            draft.refuse("module-twice", at, f"{twice[0]} again", "each module once", "remove one of them")
        modules |= labels
        for name, value in section.settings.items():
            _check_setting(draft, (*at, "settings", name), name, value)
            if name.lower() in settings:
                draft.refuse("setting-twice", (*at, "settings", name), f"{name} again", "each setting once", key=True)
            settings.add(name.lower())
    if has_coordinator(section_of(draft)) and not draft.on_kubernetes:
        _check_coordinator(draft)


def _check_coordinator(draft: Draft) -> None:
    """The trial server has no port, so it would not show that the module fails with this one."""
    tls = draft.get("tls", TlsSection)
    offset = tls.port_offset if tls is not None else 0
    highest = max((port + offset for _, host in draft.hosts for port in ports_of(draft, host)), default=0)
    if coordinator_port(highest) > 65_535:
        found = f"the search coordinator at port {highest} + {OFFSET} = {coordinator_port(highest)}"
        draft.refuse("port-out-of-range", ("modules",), found, "at most 65535", f"use ports up to {65_535 - OFFSET}")


def section_of(draft: Draft) -> tuple[Module, ...]:
    """The modules whose files are known, in the order in which servers load them. `check` refuses the others."""
    return tuple(_module(draft, section) for section in _sections(draft) if section.path or section.name in KNOWN)


def _sections(draft: Draft) -> list[ModuleSection]:
    return list(draft.sections.get("modules") or ())


def _path(draft: Draft, section: ModuleSection) -> str:
    directory = IN_IMAGES if draft.on_kubernetes else IN_PACKAGES
    return section.path or f"{directory}/{KNOWN[section.name].file}"


def _module(draft: Draft, section: ModuleSection) -> Module:
    usual = section.path or f"{IN_PACKAGES}/{KNOWN[section.name].file}"
    return Module(
        path=_path(draft, section),
        name=section.name,
        arguments=tuple(section.arguments),
        settings=tuple(sorted((name.lower(), value) for name, value in section.settings.items())),
        types=tuple(section.types),
        local=str(local_path(draft, section.local)) if section.local else usual,
    )


def _refuse_unknown(draft: Draft, at: Path, name: str) -> None:
    found = f"{name}, without a path" if name else "neither name nor path"
    hint = nearest(name, KNOWN) or "name its file:  {path: /opt/modules/mine.so}"
    draft.refuse("module-unknown", at, found, f"a path, or one of {', '.join(KNOWN)}", hint)


def _check_setting(draft: Draft, at: Path, name: str, value: str) -> None:
    """Only the module knows its settings. They must not be a way around the checks of `settings`."""
    of_engine = any(table.get(name) for product in ("redis", "valkey") for table in tables(product))
    if not re.fullmatch(r"[A-Za-z0-9_]+[.-][A-Za-z0-9_.-]+", name) or of_engine or owner(name):
        wanted = "a directive of the module, such as search-timeout or mine.limit"
        hint = "write the server's own directives under the top-level settings"
        draft.refuse("module-setting", at, quoted(name), wanted, hint, key=True)
    elif not value.isprintable():
        draft.refuse("module-setting", at, quoted(value), "one line of text")
