"""Gets a new ID token for ``auth-provider: oidc`` of a kubeconfig, with its refresh token (OpenID Connect Core, 12)."""

from __future__ import annotations

import http.client
import json
import ssl
import time
from base64 import b64decode, b64encode, urlsafe_b64decode
from collections.abc import Mapping
from contextlib import closing
from typing import Any
from urllib.parse import quote_plus, urlencode, urlsplit

from shardwright.model.secret import Secret
from shardwright.platforms.kubernetes.control.client.connection import ApiConnection
from shardwright.platforms.kubernetes.control.client.credentials import Login, trusting
from shardwright.platforms.kubernetes.control.client.http_proxy import proxy_of
from shardwright.platforms.kubernetes.control.client.replies import Reply

SECONDS = 15.0
"""Time limit for one request."""

_MARGIN = 10.0
"""kubectl replaces a token this many seconds before it expires."""


def has_expired(token: str) -> bool:
    """Whether the time of an ID token is over.

    Raises:
        ValueError: it is no JWT.
    """
    _, claims, _ = token.split(".")
    return float(json.loads(urlsafe_b64decode(f"{claims}==")).get("exp", "inf")) < time.time() + _MARGIN


def new_tokens(provider: Mapping[str, Any]) -> dict[str, str]:
    """The new ``id-token`` and ``refresh-token``. `provider` is the ``config`` of the provider.

    Raises:
        OSError: the issuer can't be reached, or refuses. The text has no secret.
    """
    for name in ("idp-issuer-url", "client-id"):
        if not provider.get(name):
            raise OSError(f"{name} is missing")
    issuer, client = str(provider["idp-issuer-url"]).rstrip("/"), str(provider["client-id"])
    authority = provider.get("idp-certificate-authority-data")
    tls = trusting(
        provider.get("idp-certificate-authority") or None, b64decode(authority).decode() if authority else None
    )
    discovery = _ask(f"{issuer}/.well-known/openid-configuration", tls)
    endpoint = str((discovery.object() or {}).get("token_endpoint") or "")
    if urlsplit(endpoint).scheme not in ("https", urlsplit(issuer).scheme):
        raise OSError(f"idp-issuer-url {issuer} names no secure token_endpoint: {discovery.description()}")
    form = {"grant_type": "refresh_token", "refresh_token": provider["refresh-token"]}
    secret = str(provider.get("client-secret") or "")
    basic = b64encode(f"{quote_plus(client)}:{quote_plus(secret)}".encode()).decode()
    reply = _ask(endpoint, tls, form, Secret(f"Basic {basic}", hidden=basic))
    if reply.code != http.client.OK:  # issuers differ in where they want the client's name, so kubectl tries both
        reply = _ask(endpoint, tls, {**form, "client_id": client, **({"client_secret": secret} if secret else {})})
    tokens = reply.object() or {}
    if reply.code != http.client.OK or not tokens.get("id_token"):
        why = str(tokens.get("error") or "no id_token")[:80]  # its description may repeat the token
        raise OSError(f"{endpoint} answers the refresh-token with HTTP {reply.code}, {why}")
    return {"id-token": tokens["id_token"], "refresh-token": tokens.get("refresh_token") or provider["refresh-token"]}


def _ask(
    url: str, tls: ssl.SSLContext, form: Mapping[str, str] | None = None, authorization: Secret | None = None
) -> Reply:
    parts = urlsplit(url)
    target = f"{parts.path or '/'}?{parts.query}".rstrip("?")
    with closing(ApiConnection(Login(url, "", "", tls, authorization, proxy=proxy_of(url, "")))) as connection:
        connection.limit(SECONDS, SECONDS)
        try:
            body = urlencode(form or {}).encode()
            return Reply.read(connection.ask("POST" if form else "GET", target, body, "x-www-form-urlencoded"))
        except (OSError, http.client.HTTPException) as error:
            raise OSError(f"{url} does not answer: {error}") from None
