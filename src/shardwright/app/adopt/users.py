"""The sections `users` and `security` for running servers, and the files with their hashes and passwords.

Users keep their rights word for word. A renamed or disabled command becomes a rule that denies it to each of them.
If no known login may then do all that shardwright or replicas need, a user is added for that, with a new password.
"""

from __future__ import annotations

import re
import secrets
from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from shardwright.app.adopt.details import Details, renamed_error
from shardwright.app.adopt.losses import left_out
from shardwright.engines.acl_roles import Role, acl_rules, covers, grants, is_selector, split_rules
from shardwright.errors import PlanError
from shardwright.model.auth_state import DEFAULT, OPERATOR, REPLICA
from shardwright.model.login import Login
from shardwright.model.loss import Loss
from shardwright.model.report import Finding, Severity
from shardwright.model.seat import Seat
from shardwright.model.secret import Secret
from shardwright.model.wording import listed
from shardwright.server.accounts import User, hash_of
from shardwright.server.replies import printable
from shardwright.spec.checks.users import is_user_name

SECRETS = "secrets"
"""The directory of the files, beside cluster.yml."""
"""The users that may be added."""
_NEEDED = frozenset({"auth", "ping", "role", "replconf"})
"""Commands that running servers must have, besides those that `read_details` sends."""
_NEEDED_BY_SENTINELS = frozenset({"replicaof", "slaveof", "psync", "multi", "exec", "publish", "subscribe"})
_UNUSED = ("-keys", "-flushdb", "-swapdb", "-debug", "-monitor", "-shutdown", "-save", "-slowlog")
"""Commands that are often denied, and that shardwright does not need."""
_EVERYTHING = "~* &* +@all"

Entry = dict[str, object]


@dataclass
class AdoptedUsers:
    """What to write.

    Attributes:
        password: the source of the password of `default`, as the field has it; empty if it has none.
        entries: the fields of each user.
        files: the content of each file, by its path from the directory of cluster.yml.
        notes: losses and warnings.
        open: whether `default` needs no password.
    """

    password: Mapping[str, str] = field(default_factory=dict)
    entries: dict[str, Entry] = field(default_factory=dict)
    files: dict[str, Secret] = field(default_factory=dict)
    notes: list[Loss | Finding] = field(default_factory=list)
    open: bool = False

    def saved(self, name: str, content: Secret) -> Mapping[str, str]:
        """Add a file, and return it as a source."""
        self.files[f"{SECRETS}/{name}"] = content
        return {"file": f"{SECRETS}/{name}"}


@dataclass(frozen=True, slots=True)
class Access:
    """The login that `adopt` was given, and its `source` as a field has it. `earlier`: the files of an earlier run."""

    login: Login | None
    source: Mapping[str, str]
    earlier: Mapping[str, Secret] = field(default_factory=dict)


def adopted_users(
    details: Details,
    sentinels: Mapping[Seat, Mapping[str, User]],
    access: Access,
    product: str,
    *,
    with_sentinels: bool,
) -> AdoptedUsers:
    """Return the users of the servers. `sentinels` are the users of each Sentinel.

    Raises:
        PlanError: ``adopt-command-renamed``, ``adopt-login``, or ``users-differ`` for a user that can't be dropped.
    """
    result = AdoptedUsers()
    denials = _denials(details, result, _NEEDED | _NEEDED_BY_SENTINELS if with_sentinels else _NEEDED)
    login = access.login.user if access.login else DEFAULT
    _refuse_login(details, login)
    users = _common_users(details, result, needed=(DEFAULT, login))
    default_password = _default_password(users[DEFAULT], details, access, result)
    for user in users.values():
        if entry := _entry(user, denials, result):
            result.entries[user.name] = entry
    passwords = {default_password}
    if access.login is not None and login != DEFAULT:
        _with_password(users[login], access.login.password, access.source, result)
        passwords.add(access.login.password)
    _sentinel_users(sentinels, users, result)
    _operator(users[login], denials, access, result)
    _replication(users, details, denials, passwords, access, product, result)
    if result.open and result.entries and not _has_operator(result):
        _add(OPERATOR, Role.OPERATOR, access, result)
    if result.files:
        text = f"the users' hashes and passwords are in the directory {SECRETS}, beside cluster.yml; git ignores it"
        hint = "keep a copy in your secret store: every command needs these files"
        result.notes.append(Finding("adopt-users", Severity.WARNING, SECRETS, text, hint))
    return result


def _denials(details: Details, result: AdoptedUsers, needed: Collection[str]) -> tuple[str, ...]:
    """The rules that stand for `rename-command`."""
    missing = {command for server in details.values() for command in server.missing}
    if lacking := missing & {*needed}:
        raise renamed_error(lacking, [seat for seat, server in details.items() if server.missing & lacking])
    if missing:
        names = ", ".join(sorted(command.upper() for command in missing))
        seats = [seat for seat, server in details.items() if server.missing]
        text = f"{listed(seats)} renamed or disabled {names}: cluster.yml denies that to your users with ACL rules"
        hint = "managed servers know no other names for commands; to allow one, remove its rule from a user"
        result.notes.append(Finding("adopt-commands-denied", Severity.WARNING, "rename-command", text, hint))
    return tuple(f"-{command}" for command in sorted(missing))


def _refuse_login(details: Details, login: str) -> None:
    for seat, server in details.items():
        if server.login != login or not {"acl|setuser", "config|set"} <= grants(server.users[login].rules)[1]:
            found = f"the user {login} may not run ACL SETUSER and CONFIG SET"
            found = found if server.login == login else f"the password is not that of the user {login}"
            hint = "log in as an administrator: --user NAME  with its password"
            raise PlanError("adopt-login", f"on {seat}, {found}", hint=hint)


def _common_users(details: Details, result: AdoptedUsers, needed: Collection[str]) -> dict[str, User]:
    """The users that are the same on all servers, and that `cluster.yml` can express."""
    users = {}
    for name in sorted({name for server in details.values() for name in server.users}):
        found = {seat: server.users.get(name) for seat, server in details.items()}
        user = next(filter(None, found.values()))
        if name != DEFAULT and not any(one.active for one in found.values() if one):
            result.notes.append(left_out(name, f"the user {printable(name)} is switched off, and not in cluster.yml"))
        elif (loss := _loss(user, found)) is None:
            users[name] = user
        elif name in needed:
            raise PlanError("adopt-login", f"shardwright needs {loss.message}", hint=f"{loss.remedy}; then adopt again")
        else:
            result.notes.append(loss)
    return users


def _loss(user: User, found: Mapping[Seat, User | None]) -> Loss | None:
    name = printable(user.name)
    subject, rights = f"user:{name}", {seat: one and _compared(one) for seat, one in found.items()}
    ((usual, _),) = Counter(rights.values()).most_common(1)
    if odd := [seat for seat in found if rights[seat] != usual]:
        text = f"the user {name}, who is not the same on {listed(odd)} as on the other servers"
        return Loss(subject, text, "compare ACL LIST, and set the same user on every server")
    if not is_user_name(user.name):
        return Loss(subject, f"the user {name}", "give it a name of letters, digits, '.', '_', '@' and '-'")
    if re.search("[\ufffd-\U0010ffff]", user.rules):
        return Loss(subject, f"the user {name}, whose patterns are not plain text", "use wider patterns")
    if user.name != DEFAULT and not user.hashes:
        return Loss(subject, f"the user {name}, who has no password", f"give it one with ACL SETUSER {name} >PASSWORD")
    return None


def _compared(user: User) -> object:
    return (user.open, user.hashes, grants(user.rules)) if user.active else False


def _default_password(default: User, details: Details, access: Access, result: AdoptedUsers) -> Secret | None:
    """Find the password of `default`: the given one, or one that the servers have in their settings."""
    given = access.login.password if access.login and access.login.user == DEFAULT else None
    if not default.active or (default.open and given is None):
        result.open = default.active
        return None
    settings = (server.config.get(name, "") for server in details.values() for name in ("requirepass", "masterauth"))
    password = given or next((one for one in map(Secret, settings) if hash_of(one) in default.hashes), None)
    if password is None:
        hint = "adopt as default; or tell one server its present password with CONFIG SET requirepass, and adopt again"
        raise PlanError("adopt-login", "cluster.yml needs the password of the user default", hint=hint)
    result.password = access.source if given else result.saved("default.password", password)
    if default.open:
        text = "the servers need no password, but you gave one: the first apply locks out clients that do not send it"
        hint = "to keep the servers open, adopt again without a password"
        result.notes.append(Finding("adopt-adds-password", Severity.WARNING, DEFAULT, text, hint))
    if default.hashes - {hash_of(password)}:
        remedy = "drop it here, and then write that password as security.previous"
        result.notes.append(Loss("default-passwords", "a further password of the user default", remedy))
    return password


def _entry(user: User, denials: Sequence[str], result: AdoptedUsers) -> Entry:
    """The fields of a user; none for a `default` that may do everything."""
    if not user.active:
        return {"role": Role.NONE.value}
    rules = (_denied(rule, denials) if is_selector(rule) else rule for rule in split_rules(user.rules))
    entry: Entry = {"role": Role.APP.value, "acl": " ".join(rules), "rules": [*denials]}
    if user.name != DEFAULT:
        return entry | {"hashes": result.saved(f"{user.name}.hashes", Secret(" ".join(sorted(user.hashes))))}
    if grants(user.rules) == grants(_EVERYTHING):
        return {"role": Role.OPERATOR.value, "rules": [*denials]} if denials else {}
    return entry | {"role": Role.OPERATOR.value} if user.administers else entry


def _denied(selector: str, denials: Sequence[str]) -> str:
    return " ".join((selector[:-1], *denials)) + ")"


def _with_password(user: User, password: Secret, source: Mapping[str, str], result: AdoptedUsers) -> None:
    """Give a user its known password. Its hashes stay only if it has other passwords, too."""
    entry = result.entries[user.name]
    entry["password"] = source
    if user.hashes == {hash_of(password)}:
        del entry["hashes"], result.files[f"{SECRETS}/{user.name}.hashes"]


def _sentinel_users(
    sentinels: Mapping[Seat, Mapping[str, User]], users: Mapping[str, User], result: AdoptedUsers
) -> None:
    """Sentinels get the users of the servers. One that administers them keeps that right through its role."""
    found = {user.name: (seat, user) for seat, own in sentinels.items() for user in own.values() if user.active}
    for name, (seat, user) in sorted(found.items()):
        if name == DEFAULT:
            continue
        if name not in users or user.open or not user.hashes <= users[name].hashes:
            text = f"the user {printable(name)} of the Sentinel {seat}"
            result.notes.append(Loss(f"user:{printable(name)}", text, "give the servers this user, with its password"))
        elif user.administers and "password" not in result.entries[name]:
            result.entries[name]["role"] = Role.SENTINEL.value


def _operator(login: User, denials: Sequence[str], access: Access, result: AdoptedUsers) -> None:
    """Shardwright keeps the given login, if that may do everything that it needs."""
    if not covers((*split_rules(login.rules), *denials), (*_EVERYTHING.split(), *_UNUSED)):
        _add(OPERATOR, Role.OPERATOR, access, result)
    elif login.name != DEFAULT:
        result.entries[login.name]["role"] = Role.OPERATOR.value


def _has_operator(result: AdoptedUsers) -> bool:
    return any(entry["role"] == Role.OPERATOR and "password" in entry for entry in result.entries.values())


def _replication(
    users: Mapping[str, User],
    details: Details,
    denials: Sequence[str],
    taken: Collection[Secret | None],
    access: Access,
    product: str,
    result: AdoptedUsers,
) -> None:
    """Replicas keep their login. The guard uses it, too, so it may get more rights. `taken`: others' passwords."""
    needed = acl_rules(Role.REPLICATION, product)
    for name, password in _replication_logins(details):
        if name in users and name != DEFAULT and hash_of(password) in users[name].hashes and password not in taken:
            _with_password(users[name], password, result.saved(f"{name}.password", password), result)
            _widen(users[name], denials, needed, result)
            return
    default = users[DEFAULT]
    if not default.administers or not covers((*split_rules(default.rules), *denials), needed):
        _add(REPLICA, Role.REPLICATION, access, result)


def _replication_logins(details: Details) -> Iterator[tuple[str, Secret]]:
    for server in details.values():
        yield server.config.get("masteruser", ""), Secret(server.config.get("masterauth", ""))


def _widen(user: User, denials: Sequence[str], needed: Sequence[str], result: AdoptedUsers) -> None:
    entry, rules = result.entries[user.name], split_rules(user.rules)
    entry["role"] = Role.REPLICATION.value
    if covers((*rules, *denials), needed):
        return
    if not any(map(is_selector, rules)) and grants(user.rules)[1] <= grants(" ".join(needed))[1]:
        del entry["acl"], entry["rules"]
    else:
        entry["acl"] = f"{entry['acl']} ({' '.join(needed)})"
    text = f"the user {user.name} also gets the rights of the role replication: the guard on each host logs in as it"
    result.notes.append(Finding("adopt-adds-user", Severity.WARNING, user.name, text, "see  shardwright explain users"))


def _add(name: str, role: Role, access: Access, result: AdoptedUsers) -> None:
    """Add a user with a new password. That of an earlier run stays, because the servers may have it by now."""
    password = access.earlier.get(f"{SECRETS}/{name}.password") or Secret(secrets.token_hex(24))
    existing = result.entries.pop(name, None)
    if existing is not None:
        hashes = result.files.pop(f"{SECRETS}/{name}.hashes", Secret("")).reveal()
        if hashes != hash_of(password):
            text = f"shardwright needs a user of its own, and the servers have one named {name} already"
            raise PlanError("adopt-login", text, hint=f"put its password into {SECRETS}/{name}.password; adopt again")
    result.entries[name] = {"role": role.value, "password": result.saved(f"{name}.password", password)}
    if existing is None:
        task = "manage the servers" if role is Role.OPERATOR else "replicate"
        text = f"cluster.yml adds the user {name} with a new password: no known login has all rights to {task}"
        hint = "verify fails until apply or deploy has created it"
        result.notes.append(Finding("adopt-adds-user", Severity.WARNING, name, text, hint))
