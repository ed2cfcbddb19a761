"""Checks the users of the servers: all can log in, none is open, and shardwright and the replicas keep access.

Reads passwords like `checks.security`, and opens no connections.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence

from shardwright.engines import Role, VersionRange, engine_of
from shardwright.engines.acl_roles import acl_rules, allowed, command_of, grants, split_rules
from shardwright.engines.module_rules import need_of, role_needs
from shardwright.engines.rules import UNCHECKED, check_rule, command_rules
from shardwright.model.auth_state import DEFAULT
from shardwright.model.rule_need import RuleNeed
from shardwright.model.secret import Secret
from shardwright.spec.checks import modules
from shardwright.spec.checks.draft import Draft
from shardwright.spec.checks.security import FIELDS, is_given, passwords, read_hashes
from shardwright.spec.model import UserSpec
from shardwright.spec.schema.document import EngineSection, PersistenceSection
from shardwright.spec.schema.security import SecuritySection, UserSection
from shardwright.spec.values.names import quoted

LINKS = "+replconf"
"""A replica that logged in as `default` keeps reporting its offset with REPLCONF. Without this right, limiting
`default` would break its link."""
REPLAY = ("~*", "+@all", "-@admin")
"""Many engines replay the transactions of an append-only file with the rights of `default`, and skip what it may not do
(https://github.com/valkey-io/valkey/issues/3983). So it keeps these while it is off, and nobody can log in as it."""
_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9._@-]{0,63}")


def check(draft: Draft, env: Mapping[str, str] | None, default: Mapping[str, Secret]) -> tuple[UserSpec, ...]:
    """Adds every problem with users to `draft`, and returns the users in it.

    Args:
        draft: draft of the spec.
        env: environment variables that passwords are read from; None: no password is read.
        default: passwords of the user `default`, which are under `security`.
    """
    sections = draft.sections.get("users") or {}
    users = tuple(_user(draft, name, section, env) for name, section in sections.items())
    if sections:
        if env is not None:
            _apart(draft, users, default)
        known = {
            name for name, section in sections.items() if is_given(section.password) or not is_given(section.hashes)
        }
        _ways_in(draft, {user.name: user.role for user in users if user.name in known}, "password" in default)
        _replay(draft, users)
    return users


def rule_needs(draft: Draft) -> tuple[RuleNeed, ...]:
    """The rules that not all servers know, in a draft without problems."""
    engine = draft.get("engine", EngineSection)
    assert engine is not None
    product, loaded = engine_of(engine.product).product, modules.section_of(draft)
    needs: dict[str, RuleNeed] = {}
    written = [*draft.denials]
    for section in (draft.sections.get("users") or {}).values():
        needs |= {need.rule: need for need in _of_role(draft, section)}
        written += command_rules((*split_rules(section.acl), *section.rules))
    for rule in written:  # a user who names a command knows better than a role which servers have it
        if need := need_of(product, rule, loaded):
            needs[rule] = need
    return tuple(needs.values())


def _of_role(draft: Draft, section: UserSection) -> Sequence[RuleNeed]:
    """What the role adds on some servers, apart from what the user's own rules decide."""
    engine = draft.get("engine", EngineSection)
    if engine is None or section.acl:
        return ()
    product, versions = engine_of(engine.product).product, VersionRange.parse(engine.version)
    decided = {rule[1:] for rule in (*section.rules, *draft.denials)}
    needs = []
    for need in role_needs(Role(section.role), product, versions, modules.section_of(draft)):
        # Servers don't count these reads among @read, so that rule would not take them away.
        is_unwanted_read = need.rule.startswith("+") and "-@read" in section.rules
        if need.rule[1:] not in decided and not is_unwanted_read:
            needs.append(need)
    return needs


def is_user_name(name: str) -> bool:
    """Whether `cluster.yml` accepts this name for a user."""
    return _NAME.fullmatch(name) is not None


def _user(draft: Draft, name: str, section: UserSection, env: Mapping[str, str] | None) -> UserSpec:
    if not is_user_name(name):
        wanted = "1 to 64 of letters, digits, '.', '_', '@' and '-', a letter or digit first"
        draft.refuse("user-name-malformed", ("users", name), quoted(name), wanted, key=True)
    role, given = Role(section.role), [field for field in (*FIELDS, "hashes") if is_given(getattr(section, field))]
    if name == DEFAULT and given:
        hint = "the passwords of the user default belong there"
        wanted = f"security.{given[0] if given[0] in FIELDS else 'password'}"
        draft.refuse("user-default-password", ("users", name, given[0]), "a password", wanted, hint)
    elif role is Role.NONE and given:
        hint = "a user with role none can't log in: remove the line"
        draft.warn("user-off-password", ("users", name, given[0]), "a password, which is ignored", "none", hint)
        section = UserSection(role=section.role)
    elif role is not Role.NONE and name != DEFAULT and "password" not in given and not _needs_only_hashes(section):
        hint = f"add  password: {{env: {re.sub('[^A-Z0-9]', '_', name.upper())}_PASSWORD}}"
        draft.refuse("user-password-missing", ("users", name), "no password", "a password", hint)
    found = {} if name == DEFAULT else passwords(draft, section, ("users", name), env)
    engine = draft.get("engine", EngineSection)
    product = engine_of(engine.product).product if engine is not None else ""
    if engine is not None:
        _rules(draft, name, section, product, VersionRange.parse(engine.version))
    links = (LINKS,) if name == DEFAULT and role is not Role.NONE else ()
    is_client = name == DEFAULT or role in (Role.APP, Role.READONLY)
    further = (*section.rules, *(draft.denials if is_client else ()), *links)
    of_role = (need.rule for need in _of_role(draft, section))
    rules = acl_rules(role, product, section.keys, section.channels, (*of_role, *further))
    if section.acl:
        rules = (*split_rules(section.acl), *further)
    if name == DEFAULT and role is Role.NONE:
        rules = REPLAY
    hashes = read_hashes(draft, section.hashes, ("users", name, "hashes"), env)
    return UserSpec(
        name,
        role,
        rules=rules,
        hashes=hashes,
        password=found.get("password"),
        previous=found.get("previous"),
        retired=found.get("retired"),
    )


def _needs_only_hashes(section: UserSection) -> bool:
    """Replicas and exporters get their password from shardwright, so it must know that."""
    return is_given(section.hashes) and section.role not in (Role.REPLICATION, Role.EXPORTER)


def _rules(draft: Draft, name: str, section: UserSection, product: str, versions: VersionRange) -> None:
    """Checks that the engine or a module has the commands and categories in the rules of a user."""
    at = ("users", name)
    if section.acl and (section.keys is not None or section.channels is not None):
        hint = "write the patterns into acl, such as  ~shop:* &shop:*"
        draft.refuse("rule-malformed", (*at, "acl"), "acl beside keys or channels", "one of them", hint)
    own = map(command_of, command_rules(split_rules(section.acl)))
    loaded = modules.section_of(draft)
    places = [((*at, "rules", index), rule) for index, rule in enumerate(section.rules)]
    for place, rule in (*places, *(((*at, "acl"), rule) for rule in own)):
        for problem in check_rule(product, versions, rule, loaded):
            add = draft.warn if problem.code == UNCHECKED else draft.refuse
            add(problem.code, place, problem.found, problem.wanted, problem.hint)


def _apart(draft: Draft, users: tuple[UserSpec, ...], default: Mapping[str, Secret]) -> None:
    """Each user needs its own password: whoever knows a shared one can log in as either user."""
    owners = {default["password"]: "security.password"} if "password" in default else {}
    for user in users:
        if user.password is None:
            continue
        if user.password in owners:
            found = f"the same password as {owners[user.password]}"
            draft.refuse("user-password-shared", ("users", user.name, "password"), found, "a password of its own")
        owners.setdefault(user.password, f"users.{user.name}.password")


def _replay(draft: Draft, users: tuple[UserSpec, ...]) -> None:
    """Warns if `default` is on, and lacks the rights to replay ordinary writes: see `REPLAY`."""
    default = next((user for user in users if user.name == DEFAULT), None)
    persistence = draft.get("persistence", PersistenceSection)
    if default is None or persistence is None or not persistence.aof:
        return
    patterns, commands = grants(" ".join(default.rules))
    if "~*" not in patterns or not allowed(["+@write", "-@dangerous"]) <= commands:
        found = "default may not make all writes, so a restart can lose those of transactions and scripts"
        hint = "give its clients a user of their own, and write  default: {role: none}"
        draft.warn("default-limits-replay", ("users", DEFAULT), found, "all keys and writes, or role none", hint)


def _ways_in(draft: Draft, roles: Mapping[str, Role], has_default: bool) -> None:
    """Checks that the user `default` is not open, and that shardwright and replicas can log in if it is limited."""
    security = draft.get("security", SecuritySection)
    if (
        security is not None
        and not security.open
        and not has_default
        and roles.get(DEFAULT) is not Role.NONE
        and not is_given(security.password)
    ):
        hint = "add  default: {role: none}  under users to switch it off, or give it a password as security.password"
        draft.refuse(
            "users-default-open",
            ("users",),
            "no password for the user default",
            "a password for it, or role none",
            hint,
        )
    if roles.get(DEFAULT, Role.OPERATOR) is Role.OPERATOR:
        return
    named = {role for name, role in roles.items() if name != DEFAULT}
    needed = {Role.OPERATOR: "deploys"}
    if not draft.standalone:
        needed[Role.REPLICATION] = "replicas"
    for role, who in needed.items():
        if role not in named:
            hint = f"add  {role}: {{role: {role}, password: {{env: {role.upper()}_PASSWORD}}}}  under users"
            wanted = f"a user with role {role}, for {who}"
            draft.refuse("users-no-login", ("users", DEFAULT), "default is limited", wanted, hint)
