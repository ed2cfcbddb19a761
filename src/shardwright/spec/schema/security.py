"""The fields of the sections `security`, `users` and `tls`."""

from __future__ import annotations

import re
from typing import Annotated, Any

from pydantic import AfterValidator, BeforeValidator, Field, field_validator, model_validator
from pydantic_core import PydanticCustomError

from shardwright.engines import Role
from shardwright.engines.acl_roles import is_selector, split_rules, words_of
from shardwright.spec.model.tls import AuthClients, is_pem_text
from shardwright.spec.schema.section import PathText, Section
from shardwright.spec.values import names
from shardwright.spec.values.names import quoted, refuse
from shardwright.spec.values.value_limits import Between, word

_ACL_WORD = re.compile(
    r"(%(R|W|RW)~|[~&])[^\x00-\x20\x7f]*|[+-][@\w.|-]+|db=\d+(,\d+)*|alldbs|resetdbs|resetchannels|skip-sanitize-payload"
)
"""The words in which ACL LIST states rights."""


def acl_text(text: str) -> str:
    """Rights as ACL LIST prints them, without name, flags and passwords; raises a pydantic error for anything else."""
    rules = split_rules(text)
    if any(is_selector(rule) and not rule.endswith(")") for rule in rules):
        raise refuse("rule-malformed", "a ( without its )", "selectors such as (~shop:* +get)")
    for number, token in enumerate(words_of(rules), 1):
        if not _ACL_WORD.fullmatch(token):
            found = f"word {number}, not shown"  # it may be a password
            wanted = "rights as ACL LIST prints them, such as  ~shop:* &* +@read"
            raise refuse("rule-malformed", found, wanted, "leave out the name, on, nopass and all passwords")
    return " ".join(rules)


def pattern(text: str) -> str:
    """One pattern of keys or channels; raises a pydantic error if it is malformed."""
    if re.fullmatch(r"(%(R|W|RW)~)?[!-~]+", text) and not text.startswith(("~", "&")):
        return text
    wanted = "one pattern without blanks, such as shop:*; %R~shop:* may only be read"
    raise refuse("pattern-malformed", quoted(text), wanted, "one list item for each, without the ~ or & of ACL rules")


def rule(text: str) -> str:
    """One command or category to allow or deny; raises a pydantic error if it is malformed.

    Errors show a rule only if it can't be a password.
    """
    if re.fullmatch(r"[+-](@[a-z][a-z0-9_-]*|[a-z][a-z0-9_.-]*(\|[a-z0-9-]+)?)", text, re.IGNORECASE):
        return text.lower()
    if text[:1] in ("~", "%", "&"):
        field = "channels" if text[0] == "&" else "keys"
        raise refuse("rule-malformed", quoted(text), "a command or category", f"write patterns under {field}")
    found = f"text of {len(text)} characters, not shown"  # it may be a password
    wanted = "a rule such as +info, -keys, +@read or +config|get"
    raise refuse("rule-malformed", found, wanted, "passwords go into password, as {env: NAME} or {file: PATH}")


HostPath = Annotated[str, AfterValidator(names.host_path)]
_SOURCES = "{env: NAME}, {file: PATH} or {command: [PROGRAM, ...]}"


def _yes_no(value: Any) -> Any:
    """Turns a boolean back into the word ``yes`` or ``no``."""
    return ("no", "yes")[value] if isinstance(value, bool) else value


def _secret_path(text: str) -> str:
    names.short_path(text)
    try:
        return names.path(text)
    except PydanticCustomError:
        found = f"text of {len(text)} characters, not shown"
        raise refuse(
            "path-malformed", found, "a path, of letters, digits and . _ / @ + ~ -", "not the password"
        ) from None


SECRET_KEY = r"[a-z0-9][a-z0-9.-]{0,252}/[A-Za-z0-9._-]{1,253}"  # noqa: S105 - the form of a name


def secret_key(text: str) -> str:
    """A key of a Kubernetes Secret, as NAME/KEY."""
    if not re.fullmatch(SECRET_KEY, text):
        found, wanted = f"text of {len(text)} characters, not shown", "the name of a Secret and one of its keys"
        raise refuse("password-source", found, wanted, "for example  secret: redis-users/shop")
    return text


def _command(value: Any) -> Any:
    wanted = "a list: the program, then its arguments"
    if isinstance(value, str):
        hint = "no shell splits the text: write  command: [sops, decrypt, password.enc]"
        raise refuse("password-source", f"text of {len(value)} characters, not shown", wanted, hint)
    if isinstance(value, list) and value[:1] in ([], [""]):
        raise refuse("password-source", "no program", wanted)
    if isinstance(value, list) and any(isinstance(word, str) and "\0" in word for word in value):
        raise refuse("password-source", "a NUL character", wanted, "remove it")
    return value


class PasswordSection(Section):
    """The source of a password, never the password itself."""

    env: Annotated[str, AfterValidator(names.variable_name)] = Field(default="", description="name of a variable")
    file: Annotated[str, AfterValidator(_secret_path)] = Field(default="", description="path of a file")
    secret: Annotated[str, AfterValidator(secret_key)] = Field(default="", description="NAME/KEY of a Secret")
    command: Annotated[list[str], BeforeValidator(_command)] = Field(
        default=[], description="a program that prints it, and its arguments"
    )

    @model_validator(mode="before")
    @classmethod
    def _no_literal(cls, data: Any) -> Any:
        wanted = f"{_SOURCES}: other people can read this file"
        hint = "write  password: {env: SHARDWRIGHT_PASSWORD}  and change the password, because others may have read it"
        if isinstance(data, str | int | float):
            raise refuse("password-literal", f"text of {len(str(data))} characters, not shown", wanted, hint)
        if isinstance(data, dict) and len(data) != 1 and set(data) <= set(cls.model_fields):
            raise refuse("password-source", " and ".join(data) or "no source", "one of env, file, command and secret")
        return data


def _no_password() -> PasswordSection:
    return PasswordSection.model_construct(env="", file="", secret="", command=[])


class SecuritySection(Section):
    """Who may connect to the servers."""

    password: PasswordSection = Field(default=_no_password(), description=_SOURCES)
    open: bool = Field(default=False, description="whether to run without password")
    trusted_network: bool = Field(default=False, description="whether the network lets only members reach the bus")
    previous: PasswordSection = Field(default=_no_password(), description="an old password that servers still accept")
    retired: PasswordSection = Field(default=_no_password(), description="an old password that servers must refuse")


class UserSection(Section):
    """One user of the servers."""

    role: Annotated[str, AfterValidator(word(Role))] = Field(description="what the user may do")
    password: PasswordSection = Field(default=_no_password(), description=_SOURCES)
    previous: PasswordSection = Field(default=_no_password(), description="an old password that servers still accept")
    retired: PasswordSection = Field(default=_no_password(), description="an old password that servers must refuse")
    keys: list[Annotated[str, AfterValidator(pattern)]] | None = Field(
        default=None, description="patterns of the keys that it may use"
    )
    channels: list[Annotated[str, AfterValidator(pattern)]] | None = Field(
        default=None, description="patterns of the channels that it may use"
    )
    rules: list[Annotated[str, AfterValidator(rule)]] = Field(
        default=[], description="commands to allow and deny after those of the role"
    )
    acl: Annotated[str, AfterValidator(acl_text)] = Field(
        default="", description="ACL rules in place of those of the role"
    )
    hashes: PasswordSection = Field(default=_no_password(), description="where the SHA-256 of its passwords are")


class TlsSection(Section):
    """``tls: true`` is short for ``tls: {}``: shardwright makes a CA for the cluster and certificates for its hosts."""

    ca: PathText = Field(default="", description="path of your CA's certificate")
    cert: HostPath = Field(default="", description="path of a host's certificate, such as certs/{host}.crt")
    key: HostPath = Field(default="", description="path of its key, such as certs/{host}.key")
    ca_key: PathText = Field(default="", description="path of the key of the cluster's own CA")
    ca_password: PasswordSection = Field(default=_no_password(), description="the password that encrypts that key")
    certificate_users: bool = Field(default=False, description="whether a client's certificate logs it in")
    peer_name: Annotated[str, AfterValidator(names.host_name)] = Field(
        default="", description="a name that servers require in each other's certificates"
    )
    auth_clients: Annotated[str, BeforeValidator(_yes_no), AfterValidator(word(AuthClients))] = Field(
        default="optional", description="whether clients must show a certificate: yes, optional or no"
    )
    port_offset: Annotated[int, AfterValidator(Between(0, 64_511, "tls-port-out-of-range", "an offset"))] = Field(
        default=0, description="port for TLS minus client port"
    )
    plain: bool = Field(default=False, description="whether the client ports accept connections without TLS, too")
    secret: str = Field(default="", description="for pods: name of a Secret with tls.crt, tls.key and ca.crt")

    @model_validator(mode="before")
    @classmethod
    def _short_form(cls, data: Any) -> Any:
        return {} if data is True else data

    @field_validator("ca", "cert", "key", "ca_key", mode="before")
    @classmethod
    def _no_pem_text(cls, value: Any) -> Any:
        """The usual error for a malformed path would quote the key."""
        if is_pem_text(value):
            hint = "write it into a file, and name that. Only a spec in an Ansible variable may have the text itself"
            raise refuse("path-malformed", "the text of a key or certificate", "the path of a file", hint)
        return value
