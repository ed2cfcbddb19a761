"""Opens the running source that a request names, with its passwords and certificates."""

from __future__ import annotations

import os
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, closing, contextmanager
from dataclasses import replace
from pathlib import Path
from shlex import quote
from typing import Any

from shardwright.app.request import Request
from shardwright.app.session import Session
from shardwright.errors import OptionError
from shardwright.imports.control.source_access import SourceAccess, tls_context
from shardwright.imports.control.source_shards import SourceShards
from shardwright.imports.source_url import PASSWORD_VARIABLE, SourceUrl, read_url
from shardwright.model.auth_state import DEFAULT
from shardwright.model.endpoint import Endpoint
from shardwright.model.input_limits import PASSWORD_FILE_BYTES
from shardwright.model.login import Login
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.secret import Secret
from shardwright.spec.checks.security import password_line
from shardwright.spec.local_files.regular_files import read_regular
from shardwright.spec.local_files.vaulted_files import plain_file

_FILES = ("source_password_file", "sentinel_password_file", "source_ca", "source_cert", "source_key")


@contextmanager
def open_source(session: Session) -> Iterator[SourceShards]:
    """Provide the source of the request. Nothing is contacted yet.

    Raises:
        OptionError: ``option-refused``, ``source-url-refused``.
    """
    with ExitStack() as opened:
        files: dict[str, Any] = {}
        for name in _FILES:
            files[name] = opened.enter_context(plain_file(getattr(session.request, name), session.environment.decrypt))
        access = _access(replace(session.request, **files), session)
    with closing(access):
        yield SourceShards(access)


def _access(request: Request, session: Session) -> SourceAccess:
    url = read_url(request.sources[0])
    tls = tls_context(request.source_ca, request.source_cert, request.source_key) if url.tls else None
    if (key := request.source_key or request.source_cert) is not None and (mode := key.stat().st_mode & 0o7777) & 0o077:
        session.warn(f"{key} has a private key and mode {mode:04o}, so others can read it: chmod 600 {quote(str(key))}")
    login = _login(url, request.source_password_file)
    sentinel_logins: list[Login | None] = [None, login] if login else [None]
    if request.sentinel_password_file is not None:
        password = _password_in(request.sentinel_password_file)
        sentinel_logins = [Login(password, user) for user in dict.fromkeys((DEFAULT, url.user or DEFAULT))]
    return SourceAccess(url, login, tls, sentinel_logins)


def lift_command(request: Request, replicas: Iterable[Endpoint] = ()) -> str:
    """Return the command that lifts the fence of a request's source. `replicas` are added to its URL."""
    options = [f"--{name.replace('_', '-')} {quote(str(path))}" for name in _FILES if (path := getattr(request, name))]
    given = read_url(request.sources[0])
    addresses = dict.fromkeys((*given.addresses, *((replica.host, replica.port) for replica in replicas)))
    url = quote(str(replace(given, addresses=tuple(addresses))))
    return " ".join((f"shardwright import {ENVIRONMENT} --from {url} --lift-fence", *options))


def _login(url: SourceUrl, file: Path | None) -> Login | None:
    password = _password_in(file) if file is not None else Secret(os.environ.get(PASSWORD_VARIABLE, ""))
    if len(password):
        return Login(password, url.user or DEFAULT)
    if url.user:
        hint = f"put it into ${PASSWORD_VARIABLE}, or into a file:  --source-password-file FILE"
        raise OptionError("option-refused", "the URL of the source names a user, but there is no password", hint=hint)
    return None


def _password_in(file: Path) -> Secret:
    """The error does not name a file that is missing: the name may be the password itself."""
    hint = "name a file with one line, that only its owner can read"
    try:
        raw, mode = read_regular(file, PASSWORD_FILE_BYTES)
        line = password_line(raw)
    except (OSError, ValueError) as error:
        why = error.strerror if isinstance(error, OSError) else "it is not text"
        raise OptionError("option-refused", f"a password file can't be read: {why}", hint=hint) from None
    if mode & 0o077:
        raise OptionError(
            "option-refused", f"{file} has mode {mode:04o}, so others can read it", hint=f"chmod 600 {file}"
        )
    if not line or "\n" in line:
        raise OptionError("option-refused", f"{file} is empty, or has several lines", hint=hint)
    return Secret(line)
