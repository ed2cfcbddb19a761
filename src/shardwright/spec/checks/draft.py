"""A partly validated `cluster.yml`: its valid sections, the problems so far, and line numbers to report more.

Knows the fields, but no rules between them. Sections and hosts are validated one by one. Invalid ones are left out, and
later checks look only at the rest.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from functools import cache
from pathlib import Path as FilePath
from typing import Annotated, Any

from pydantic import BeforeValidator, TypeAdapter, ValidationError
from pydantic.fields import FieldInfo

from shardwright.errors import Problem, SpecError
from shardwright.model.input_limits import LISTED_SERVERS, UNKNOWN_NAMES
from shardwright.model.secret import Secret
from shardwright.spec.model import Mode, Platform
from shardwright.spec.schema.document import (
    HostSection,
    InventoryHostSection,
    InventorySection,
    SpecSection,
    SshSection,
)
from shardwright.spec.schema.field_hints import hint_for
from shardwright.spec.schema.section import Section, as_meant
from shardwright.spec.schema.sections import Place, fields_at, place_of, sections
from shardwright.spec.schema.security import UserSection
from shardwright.spec.schema.storage import MountSection, StorageSection
from shardwright.spec.schema.value_hints import example_line, meant_line
from shardwright.spec.text.pasted_text import AS_FIELDS, REPEATED
from shardwright.spec.text.scalars import is_secret, key_shown, printable, shown
from shardwright.spec.text.yaml_lines import MAX_ENTRIES, Document, Path, path_text

_ITEMS: Mapping[str, type[Section]] = {
    "hosts[]": HostSection,
    "inventory hosts[]": InventoryHostSection,
    "storage[]": StorageSection,
    "mounts[]": MountSection,
}
"""Lists whose items are validated one by one."""
_WANTED = {
    "string_type": "text",
    "int_type": "a whole number",
    "bool_type": "true or false",
    "list_type": "a list",
    "dict_type": "a map",
    "model_type": "a map",
    "model_attributes_type": "a map",
}
_LONGEST_FIELD = 200
"""No field of ours or of another tool has a longer name."""
FindHosts = Callable[[InventorySection, SshSection], list[dict[str, Any]]]
"""Returns the hosts of an inventory as entries of a list of `hosts`, or raises a `SpecError`.

The second argument is the spec's section `ssh`.
"""
FindAddresses = Callable[[str], list[str]]
"""Returns the IP addresses of a group of the inventory that gave the hosts, or raises a `SpecError`."""


@dataclass(slots=True)
class Draft:
    """`sections` holds the valid top-level fields except hosts; `hosts` holds the valid hosts with their index.

    `read_secret` returns the fields of the Kubernetes Secret with a name; none if it does not exist.
    `denials` are the ACL rules that stand for ``rename-command``.
    `sudo_passwords` has the password of each source, by the JSON of that source.
    `inventory_names` has the name of each host, if the hosts come from an inventory.
    `counted_by_inventory` has the names of those whose `instances` or `ports` the inventory sets.
    `group_addresses` has the addresses of each group that `firewall` names, by its item there.
    `dns_names` has the names that were replaced by their addresses, by the index of the host and the field.
    `name_hints` has the hint for each unknown field so far, by its section and name.
    `offline` is set if the spec is only validated. `unread_hosts` is then the section of an inventory that was not
    read, and `unchecked` says what else was left out.
    """

    document: Document
    directory: FilePath
    sections: dict[str, Any] = field(default_factory=dict)
    hosts: list[tuple[int, HostSection]] = field(default_factory=list)
    hosts_complete: bool = False
    problems: list[Problem] = field(default_factory=list)
    warnings: list[Problem] = field(default_factory=list)
    read_secret: Callable[[str], Mapping[str, bytes]] | None = None
    inventory_names: tuple[str, ...] = ()
    counted_by_inventory: tuple[str, ...] = ()
    group_addresses: dict[str, list[str]] = field(default_factory=dict)
    dns_names: dict[tuple[int, str], str] = field(default_factory=dict)
    denials: tuple[str, ...] = ()
    sudo_passwords: dict[str, Secret | None] = field(default_factory=dict)
    name_hints: dict[tuple[Place, str], str] = field(default_factory=dict)
    offline: bool = False
    unread_hosts: InventorySection | None = None
    unchecked: list[str] = field(default_factory=list)

    def get[S: Section](self, name: str, kind: type[S]) -> S | None:
        """The section `name`; None if it is invalid."""
        value = self.sections.get(name)
        return value if isinstance(value, kind) else None

    def number(self, name: str) -> int | None:
        """The number in the top-level field `name`; None if it is invalid."""
        value = self.sections.get(name)
        return value if isinstance(value, int) else None

    @property
    def on_kubernetes(self) -> bool:
        """Whether the servers run in pods; there are no hosts then."""
        return bool(self.sections.get("platform") == Platform.KUBERNETES)

    @property
    def with_sentinels(self) -> bool:
        """Whether the deployment is one primary with Sentinels, without hash slots."""
        return bool(self.sections.get("mode") == Mode.SENTINEL)

    @property
    def standalone(self) -> bool:
        """Whether the deployment is a single server."""
        return bool(self.sections.get("mode") == Mode.STANDALONE)

    @property
    def mode(self) -> Mode:
        """The mode; the default if `mode` is invalid."""
        return Mode(self.sections.get("mode") or Mode.CLUSTER)

    @property
    def knows_mode(self) -> bool:
        """Whether `mode` is valid or left out. If not, what would be wrong in a cluster need not be a mistake."""
        return "mode" in self.sections

    @property
    def sharded(self) -> bool:
        """See `Mode.sharded`; also true if `mode` is invalid."""
        return self.mode.sharded

    def given(self, name: str) -> bool:
        """Whether the file has the top-level field `name`."""
        return isinstance(self.document.data, dict) and name in self.document.data

    def refuse(self, code: str, path: Path, found: str, wanted: str, hint: str = "", *, key: bool = False) -> None:
        """Adds a problem at the line of the value (or key) at `path`."""
        self.problems.append(self._problem(code, path, found, wanted, hint, key))

    def warn(self, code: str, path: Path, found: str, wanted: str, hint: str = "") -> None:
        """Adds a warning: something to consider that does not stop the run."""
        self.warnings.append(self._problem(code, path, found, wanted, hint, False))

    def line(self, path: Path) -> int:
        """Line of the value at `path`."""
        return self.document.line(path)

    def named(self, path: Path) -> str:
        """`path` for a message. A host of an inventory has no position in the file, so it is shown by its name."""
        if self.inventory_names and path[:1] == ("hosts",) and path[1:] and isinstance(path[1], int):
            return path_text(path).replace(f"[{path[1]}]", f"[{printable(self.inventory_names[path[1]])}]", 1)
        return path_text(path)

    def _problem(self, code: str, path: Path, found: str, wanted: str, hint: str, key: bool) -> Problem:
        line = self.document.key_line(path) if key else self.document.line(path)
        return Problem(code, self.named(path), printable(found), wanted, printable(hint), line)


def draft(
    document: Document, directory: FilePath, find_hosts: FindHosts | None = None, *, offline: bool = False
) -> Draft:
    """Validates each section separately. Problems of the YAML itself come first and replace those that they cause."""
    made = Draft(document, directory, problems=list(document.problems), offline=offline)
    data = document.data
    if data is None:
        if not made.problems:
            hint = "shardwright init NAME  writes a new environment"
            if directory.parent.name == "inventories":
                hint = f"shardwright init {directory.name} --force  overwrites this file and inventory.py"
            made.refuse("spec-empty", (), "nothing, or only comments", "a cluster's description", hint)
        return made
    if not isinstance(data, dict):
        made.refuse("wrong-type", (), _found(data, (), document), "a map of fields, such as  name: cache")
        return made
    for key in data:
        if key not in SpecSection.model_fields:
            _unknown(made, (key,))
    for name, info in SpecSection.model_fields.items():
        if name == "hosts" and made.on_kubernetes:
            continue
        if name == "hosts" and _names_inventory(data.get(name)):
            _inventory(made, data, find_hosts)
        elif name in data:
            _section(made, name, data[name])
        elif info.is_required():
            made.refuse("field-missing", (name,), "nothing", str(info.description), _add_hint((name,)))
        else:
            made.sections[name] = info.get_default()
    broken = {p.path for p in document.problems}
    made.problems = [p for n, p in enumerate(made.problems) if n < len(document.problems) or p.path not in broken]
    return made


def _names_inventory(hosts: object) -> bool:
    """Whether `hosts` is meant as an `InventorySection`. Any other map is a list of hosts without its dashes."""
    return isinstance(hosts, dict) and ("inventory" in hosts or "group" in hosts)


def _inventory(made: Draft, data: dict[str, Any], find_hosts: FindHosts | None) -> None:
    """Replaces the section `hosts` with the hosts of its inventory, and validates them like a list in the file."""
    try:
        section = InventorySection.model_validate(data["hosts"], strict=True)
    except ValidationError as error:
        _report(made, ("hosts",), error)
        return
    if find_hosts is None and made.offline:
        made.unread_hosts = section
        return
    if find_hosts is None:
        made.refuse("wrong-type", ("hosts",), "an inventory", "a list of hosts: this command reads no inventory")
        return
    try:
        entries = find_hosts(section, made.get("ssh", SshSection) or SshSection())
    except SpecError as error:
        for problem in error.problems:
            line = made.line(("hosts", problem.path.removeprefix("hosts.")))
            made.problems.append(
                replace(problem, path=printable(problem.path), found=printable(problem.found), line=line)
            )
        return
    made.inventory_names = tuple(entry["name"] for entry in entries)
    _add_default_counts(made, section, entries)
    made.document = replace(made.document, data=data | {"hosts": entries})
    _items(made, "hosts", list(entries))


def _add_default_counts(made: Draft, section: InventorySection, entries: list[dict[str, Any]]) -> None:
    """Gives the section's `instances` or `ports` to the hosts that have neither. Warns if that leaves no host."""
    defaults = section.model_dump(include={"instances", "ports"}, exclude_unset=True)
    own = [entry for entry in entries if "instances" in entry or "ports" in entry]
    made.counted_by_inventory = tuple(entry["name"] for entry in own)
    for name, value in defaults.items():
        if len(own) == len(entries) and any(entry.get(name) != value for entry in own):
            found = f"{value}, but shardwright_instances or shardwright_ports in the inventory wins on every host"
            made.warn("instances-overridden", ("hosts", name), found, "one of them", f"remove {name} here, or those")
    for entry in entries:
        if entry["name"] not in made.counted_by_inventory:
            entry |= defaults


def _section(made: Draft, name: str, value: object) -> None:
    if f"{name}[]" in _ITEMS and isinstance(value, list):
        _items(made, name, value)
        return
    if name == "settings" and isinstance(value, dict):
        made.sections[name] = _settings(made, value)
        return
    if name == "users" and isinstance(value, dict):
        made.sections[name] = _users(made, value)
        return
    try:
        made.sections[name] = _adapter(name).validate_python(value, strict=True)
    except ValidationError as error:
        _report(made, (name,), error)


def _items(made: Draft, name: str, value: list[object]) -> None:
    if len(value) > (limit := MAX_ENTRIES[name]):
        made.refuse(f"too-many-{name}", (name,), f"{len(value):,}", f"at most {limit:,}")  # don't validate them all
        return
    items = []
    adapter = _adapter("inventory hosts[]" if name == "hosts" and made.inventory_names else f"{name}[]")
    for n, item in enumerate(value):
        try:
            items.append((n, adapter.validate_python(item, strict=True)))
        except ValidationError as error:
            _report(made, (name, n), error)
    if name == "hosts":
        # Later checks go through each server.
        if (servers := sum(len(host.ports) or host.instances for _, host in items)) > LISTED_SERVERS:
            wanted = f"at most {LISTED_SERVERS:,}, also with those that leave"
            hint = "give the hosts fewer instances or ports"
            made.refuse("too-many-nodes", (name,), f"{servers:,} servers", wanted, hint, key=True)
            return
        made.hosts, made.hosts_complete = items, len(items) == len(value)
    else:
        made.sections[name] = [item for _, item in items]
        made.sections[f"{name}_at"] = [n for n, _ in items]


def _settings(made: Draft, value: dict[str, object]) -> dict[str, str]:
    settings: dict[str, str] = {}
    for key, given in value.items():
        item = given
        if key.lower() in REPEATED and isinstance(given, list):
            item = " ".join(map(str, given))
        try:
            settings |= _adapter("settings").validate_python({key: item}, strict=True)
        except ValidationError as error:
            _report(made, ("settings",), error)
    return settings


def _users(made: Draft, value: dict[str, object]) -> dict[str, UserSection]:
    users: dict[str, UserSection] = {}
    for key, item in value.items():
        try:
            users[key] = _adapter("users[]").validate_python(item, strict=True)
        except ValidationError as error:
            _report(made, ("users", key), error)
    return users


@cache
def _adapter(name: str) -> TypeAdapter[Any]:
    kind: Any
    if name == "users[]":
        kind = UserSection
    else:
        kind = _ITEMS[name] if name.endswith("[]") else SpecSection.model_fields[name].rebuild_annotation()
    return TypeAdapter(Annotated[kind, BeforeValidator(lambda value: as_meant(kind, value))])


def _report(made: Draft, at: Path, error: ValidationError) -> None:
    for detail in error.errors(include_url=False, include_input=False):
        path = (*at, *(p for p in detail["loc"] if p != "[key]"))
        kind, context = detail["type"], detail.get("ctx", {})
        if kind == "extra_forbidden":
            _unknown(made, path)
            continue
        value = _value_at(made.document.data, path)
        meant = meant_line(path, value)
        if kind == "missing":
            made.refuse("field-missing", path, "nothing", _description(path) or "a value", _add_hint(path))
        elif "wanted" in context:
            made.refuse(kind, path, context["found"], context["wanted"], meant or context["hint"])
        else:
            wanted = " ".join(filter(None, [_WANTED.get(kind, detail["msg"]), _bracketed(_description(path))]))
            hint = meant or _type_hint(kind, value, path)
            # YAML puts an empty value on the next line.
            made.refuse("wrong-type", path, _found(value, path, made.document), wanted, hint, key=value is None)


def _add_hint(path: Path) -> str:
    return f"add  {example_line(path) or f'{path[-1]}:'}"


def _unknown(made: Draft, path: Path) -> None:
    key, place = str(path[-1]), place_of(path[:-1])
    # Unknown fields of the top level are reported before `platform` is validated.
    in_pods = _value_at(made.document.data, ("platform",)) == Platform.KUBERNETES or made.given("kubernetes")
    if (place, key) not in made.name_hints and len(made.name_hints) < UNKNOWN_NAMES:
        made.name_hints[place, key] = hint_for(place, key[:_LONGEST_FIELD], in_pods=in_pods) or "remove it"
    hint = made.name_hints.get((place, key), "")
    made.refuse("unknown-key", path, key_shown(path[:-1], key), "one of " + ", ".join(fields_at(place)), hint, key=True)


def _description(path: Path) -> str:
    while path and isinstance(path[-1], int):
        path = path[:-1]
    info = _field_at(path)
    return str(info.description or "") if info else ""


def _field_at(path: Path) -> FieldInfo | None:
    model = sections().get(place_of(path[:-1])) if path else None
    return model.model_fields.get(str(path[-1])) if model else None


def _bracketed(text: str) -> str:
    return f"({text})" if text else ""


def _value_at(data: object, path: Path) -> object:
    for part in path:
        try:
            data = data[part]  # type: ignore[index]
        except LookupError, TypeError:
            return data
    return data


def _found(value: object, path: Path, document: Document) -> str:
    """Describes the value at `path` by its YAML type. Of a secret, only type and length are shown."""
    if value is None:
        return "nothing (null)"
    if isinstance(value, dict):
        return "a map"
    if isinstance(value, list):
        return f"a list of {len(value)}"
    written = document.written.get(path, str(value))
    kind = "text" if isinstance(value, str) else "the truth value" if isinstance(value, bool) else "the number"
    if is_secret(path) or path == ("settings",):  # a pasted redis.conf may have requirepass
        return f"text of {len(written)} characters, not shown"
    text = shown(path, written, kind)
    return f'{kind} "{text}"' if isinstance(value, str) else f"{kind} {text}"


def _type_hint(kind: str, value: object, path: Path) -> str:
    if kind == "string_type" and isinstance(value, bool | int | float):
        return "quote it" if is_secret(path) else f'write "{str(value).lower()}", with quotes'
    if kind == "int_type" and isinstance(value, str) and value.strip().isdecimal():
        return f"write {value.strip()}, without quotes or blanks"
    if kind == "int_type" and isinstance(value, float) and value.is_integer() and abs(value) < 10**9:
        return f"write {int(value)}"
    if kind == "bool_type":
        return "write true or false, without quotes"
    if path == ("settings",) and isinstance(value, str | list):
        return AS_FIELDS
    if path[:1] == ("hosts",) and len(path) <= 2 and value is not None and kind in ("list_type", "model_type"):
        return (
            "write each host on a line of its own, with a name and an address:  - {name: cache-1, address: 10.0.0.11}"
        )
    if value is None and not _is_required(path) and isinstance(path[-1], str):
        return "give it a value, or remove the line to get the default"
    if example := example_line(path):
        return f"for example  {example}"
    if kind == "list_type":
        return "write [...], or one item a line, each after '- '"
    if fields := fields_at(place_of(path)):
        return f"write fields below it: {', '.join(fields)}"
    return "give it a value" if value is None else ""


def _is_required(path: Path) -> bool:
    info = _field_at(path)
    return info is not None and info.is_required()
