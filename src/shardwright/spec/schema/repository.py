"""The fields of `engine.repository`."""

from __future__ import annotations

import re
from enum import StrEnum
from typing import Annotated, Any

from pydantic import AfterValidator, BeforeValidator, Field, model_validator

from shardwright.engines.repositories import REVOKED
from shardwright.spec.schema.section import Section
from shardwright.spec.values import names
from shardwright.spec.values.names import quoted, refuse
from shardwright.spec.values.value_limits import word

PLACEHOLDERS = ("{codename}", "{major}", "{system}", "{series}")
_URL = re.compile(r"(https?://([A-Za-z0-9._-]+|\[[0-9A-Fa-f:]+\])(:[0-9]{1,5})?|file://(?=/))(/[A-Za-z0-9._~%+:=/-]*)?")
_NAME = re.compile(r"[A-Za-z0-9._][A-Za-z0-9._+/-]*")


class MakerName(StrEnum):
    """The short names of repositories."""

    REDIS = "redis"
    VALKEY = "valkey"


def _filled(text: str, *variables: str) -> str:
    """The text with a letter for each placeholder, and for each of these variables of the package manager."""
    for placeholder in (*PLACEHOLDERS, *variables):
        text = text.replace(placeholder, "x")
    return text


def _url(text: str, *variables: str) -> str:
    if "@" in text or "?" in text:  # may be a secret, so it is not shown
        hint = "for apt, put the login into /etc/apt/auth.conf.d on the hosts"
        raise refuse("repository-malformed", "a URL with a login or a query", "a URL without them", hint)
    if not _URL.fullmatch(_filled(text, *variables)):
        hint = f"placeholders: {', '.join((*PLACEHOLDERS, *variables))}" if set(text) & set("{$") else ""
        raise refuse("repository-malformed", quoted(text), "a URL that starts with https://, http:// or file:///", hint)
    return text.rstrip("/")


def _address(text: str) -> str:
    return _url(text, "$basearch", "$releasever")


def _key(text: str) -> str:
    return _url(text) if "://" in text else names.path(text)


def _name(text: str) -> str:
    if not _NAME.fullmatch(_filled(text, "$(ARCH)")):
        raise refuse("repository-malformed", quoted(text), "one word, such as stable or main")
    return text


def _fingerprint(text: str) -> str:
    digits = "".join(text.split()).upper().removeprefix("0X")
    if not re.fullmatch(r"[0-9A-F]{40}|[0-9A-F]{64}", digits):
        hint = "write all digits, as gpg prints them; a short key ID is not enough"
        raise refuse("repository-malformed", quoted(text), "a fingerprint of 40 or 64 hexadecimal digits", hint)
    if digits in REVOKED:
        hint = "remove this fingerprint; with  name: redis  shardwright knows the current keys"
        raise refuse("repository-key-revoked", f"{digits}, which Redis has revoked as compromised", "another key", hint)
    return digits


Fingerprints = Annotated[
    list[Annotated[str, AfterValidator(_fingerprint)]],
    BeforeValidator(lambda given: [str(given)] if type(given) in (str, int) else given),
]


class RepositorySection(Section):
    """``repository: redis`` is short for ``{name: redis}``, and a URL for ``{url: URL}``."""

    name: Annotated[str, AfterValidator(word(MakerName))] = Field(default="", description="redis or valkey")
    url: Annotated[str, AfterValidator(_address)] = Field(default="", description="the repository, or a mirror")
    key: Annotated[str, AfterValidator(_key)] = Field(default="", description="URL or path of the signing key")
    fingerprint: Fingerprints = Field(default=[], description="fingerprint of the signing key, or several")
    suite: Annotated[str, AfterValidator(_name)] = Field(default="", description="the suite for apt")
    component: Annotated[str, AfterValidator(_name)] = Field(default="", description="the component for apt")

    @model_validator(mode="before")
    @classmethod
    def _short_form(cls, data: Any) -> Any:
        if isinstance(data, str):
            return {"url" if "/" in data else "name": data}
        return data
