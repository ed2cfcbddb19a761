"""Users and settings of a fake server: AUTH, ACL, CONFIG."""

from __future__ import annotations

from typing import TYPE_CHECKING

from shardwright.model.wire import Reply, ReplyError

from . import settings, tls
from .replies import OK, SYNTAX, arity
from .session import Session
from .users import User, login_error

if TYPE_CHECKING:
    from .server import FakeServer


def auth(s: FakeServer, session: Session, argv: list[bytes]) -> Reply:
    """AUTH [user] password."""
    user, given = (b"", argv[1]) if len(argv) == 2 else (argv[1], argv[2])
    refused = login_error(s.users, user.decode("utf-8", "replace"), given.decode("utf-8", "replace"))
    if refused:
        return ReplyError(refused)
    session.user, session.logged_in = user.decode() or "default", True
    session.kills_seen = s.kills.get(session.user, 0)
    return OK


def acl(s: FakeServer, session: Session, argv: list[bytes]) -> Reply:
    """ACL LIST, WHOAMI, DRYRUN, SETUSER and DELUSER. ACL LOG stays empty."""
    sub = argv[1].decode("latin-1").lower()
    if sub == "whoami":
        return session.user.encode()
    if sub == "log":
        return []
    if sub == "list":
        flags = ["sanitize-payload"] if (7, 2) <= s.number < (9, 0) else []
        return [user.line(*flags).encode() for _, user in sorted(s.users.items())]
    if sub == "deluser":
        return int(s.users.pop(argv[2].decode(), None) is not None)
    if sub not in ("setuser", "dryrun"):
        return ReplyError(f"ERR unknown subcommand '{argv[1].decode('latin-1')}'. Try ACL HELP.")
    name, *words = (word.decode("utf-8", "replace") for word in argv[2:])
    if sub == "dryrun":
        return OK if s.users[name].may(tuple(words)) else f"User {name} has no permissions".encode()
    for rule in words:
        try:
            s.users.setdefault(name, User(name)).change((rule,))
        except KeyError:
            return ReplyError(
                f"ERR Error in ACL SETUSER modifier '{rule}': "
                "The password you are trying to remove from the user does not exist"
            )
    session.logged_in = True
    return OK


def config(s: FakeServer, session: Session, argv: list[bytes]) -> Reply:
    """CONFIG GET, SET, REWRITE, RESETSTAT."""
    sub = argv[1].decode("latin-1").lower()
    given = [w.decode("utf-8", "replace") for w in argv[2:]]
    if sub not in ("get", "set", "rewrite", "resetstat"):
        return ReplyError(f"ERR unknown subcommand '{argv[1].decode('latin-1')}'. Try CONFIG HELP.")
    if (sub == "get" and not given) or (sub == "set" and len(given) < 2):
        return arity(f"config|{sub}")
    if sub == "get":
        found = {shown: kept for p in given for shown, kept in settings.names(p, s.settings, s.product).items()}
        return [text for shown, kept in found.items() for text in (shown.encode(), s.settings[kept].encode())]
    if sub == "rewrite":
        s.config_file = dict(s.settings)
        return OK
    if sub == "resetstat":
        s.errors.clear()
        return OK
    return _config_set(s, session, given)


def _config_set(s: FakeServer, session: Session, given: list[str]) -> Reply:
    if len(given) % 2:
        return SYNTAX
    pairs = list(zip(given[::2], given[1::2], strict=True))
    for name, value in pairs:
        refused = settings.refusal(name, value, s.settings, s.product, s.version)
        if refused is not None:
            return ReplyError(refused)
    if any(name in tls.FILES for name, _ in pairs):
        identity = tls.loaded(s.cluster.files, s.seat.host, s.settings | dict(pairs))
        if identity is None:
            return ReplyError("ERR CONFIG SET failed - Unable to update TLS configuration. Check server logs.")
        s.identity = identity
    for name, value in pairs:
        kept = settings.canonical(name)
        if kept == "appendonly":
            s.append()
        if kept == "appendonly" and value == "yes" and not s.has_aof:
            s.settings[kept] = value
            s.rewrite()
            s.rewriting_until = s.clock.now() + 0.3
        same = s.settings[kept] == value
        s.settings[kept] = settings.shown(kept, value)
        if kept == "cluster-announce-ip":
            s.myself.at = (value, *s.at[1:])
        if kept == "requirepass" and not same:
            s.users["default"].require(value)
            session.logged_in = True
    if any(name in ("tls-port", "tls-cluster") for name, _ in pairs):
        s.identity = s.identity if s.tls_port else None
        s.cluster.listen_for_tls(s)
    s.update_state()
    return OK
