"""Checks single names, addresses and paths of a spec. Each error says what was found and what is wanted.

Pure, without YAML or line numbers. `checks.addresses` turns DNS names into addresses.
"""

from __future__ import annotations

import difflib
import ipaddress
import re
from collections.abc import Iterable
from typing import LiteralString

from pydantic_core import PydanticCustomError

from shardwright.model.backup_place import HOSTS, is_remote, secrets_in
from shardwright.model.input_limits import path_excess
from shardwright.spec.model import Ssh
from shardwright.spec.values.jump_host import hops
from shardwright.spec.values.quantity import bytes_of_quantity

LOCAL = "@local"
_LABEL = re.compile(r"[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?")
_CONNECT = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]{0,252}")
_CLUSTER = re.compile(r"[a-z0-9][a-z0-9-]{0,62}")
_DOMAIN = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]{0,62}")
_USER = re.compile(r"[a-z_][a-z0-9_-]{0,31}")
_VARIABLE = re.compile(r"[A-Za-z_][A-Za-z0-9_]*")
_SUBDOMAIN = re.compile(r"[a-z0-9]([a-z0-9-]*[a-z0-9])?(\.[a-z0-9]([a-z0-9-]*[a-z0-9])?)*")
IMAGE = re.compile(r"[a-z0-9][A-Za-z0-9._:/@-]{0,1000}")
_EXPORT = re.compile(r"/[A-Za-z0-9._/@+-]*")
_PATH = re.compile(r"[A-Za-z0-9._/@+~-]+")
_CLOSE = 0.75
"""The similarity of two words of four letters, if two of these are swapped."""

Address = ipaddress.IPv4Address | ipaddress.IPv6Address
Refusal = PydanticCustomError


def refuse(code: LiteralString, found: str, wanted: str, hint: str = "") -> PydanticCustomError:
    """The error that a validator raises; the loader adds path and line."""
    return PydanticCustomError(code, "{wanted}", {"found": found, "wanted": wanted, "hint": hint})


def quoted(text: str) -> str:
    """The text in double quotes for a message: cut to 60 characters, with unprintable characters as code points."""
    cut = text if len(text) <= 60 else text[:57] + "..."
    return '"' + "".join(c if c.isprintable() and c.isascii() else f"<U+{ord(c):04X}>" for c in cut) + '"'


def closest(word: str, known: Iterable[str], at_least: float = _CLOSE) -> str:
    """The known word that `word` is a misspelling of; empty for none. `at_least` is a similarity from 0 to 1."""
    spellings = {one.lower(): one for one in known}
    near = difflib.get_close_matches(word.lower(), spellings, n=1, cutoff=at_least)
    return spellings[near[0]] if near else ""


def nearest(word: str, known: Iterable[str], at_least: float = _CLOSE) -> str:
    """A hint with the `closest` word; empty if there is none."""
    meant = closest(word, known, at_least)
    return f"did you mean {meant}?" if meant else ""


def cluster_name(text: str) -> str:
    """The cluster's name. It is used in paths, unit names and reports, so only safe characters are allowed."""
    if not _CLUSTER.fullmatch(text):
        raise refuse("name-malformed", _described(text), "1 to 63 of a-z, 0-9 and '-', not '-' first", _slug(text))
    return text


def host_name(text: str) -> str:
    """A host's name in lower case: parts of letters, digits and hyphens, joined by dots."""
    if len(text) <= 253 and all(_LABEL.fullmatch(label) for label in text.split(".")):
        return text
    wanted = "labels of 1 to 63 of a-z, 0-9 and '-' (inside), joined by dots, at most 253 characters"
    raise refuse("host-name-malformed", _described(text), wanted, _slug(text, dots=True))


def connect_name(text: str) -> str:
    """The target of ssh: a name, an address, or `@local`."""
    if not text or text == LOCAL or _CONNECT.fullmatch(text) or _parsed(text) is not None:
        return text
    hint = "user and port go to ssh.user and ssh.port" if re.search(r"[@:]", text) else ""
    raise refuse("connect-malformed", _described(text), f'a host name, an address, or "{LOCAL}" for this machine', hint)


def jump(text: str) -> str:
    """Jump hosts, as for ssh's `ProxyJump`."""
    try:
        if text:
            hops(text, Ssh())
    except ValueError:
        wanted = "[user@]host[:port], several separated by commas, or none"
        raise refuse("connect-malformed", _described(text), wanted) from None
    return text


def domain_name(text: str) -> str:
    """The name of a zone or rack."""
    if text and not _DOMAIN.fullmatch(text):
        wanted = "1 to 63 of letters, digits, '.', '_' and '-', a letter or digit first"
        raise refuse("domain-name-malformed", _described(text), wanted)
    return text


def primary_name(text: str) -> str:
    """The name by which Sentinels know the primary; empty for the default."""
    if text and not _DOMAIN.fullmatch(text):
        wanted = "1 to 63 of letters, digits, '.', '_' and '-', a letter or digit first"
        raise refuse("primary-name-malformed", _described(text), wanted)
    return text


def user_name(text: str) -> str:
    """A user of the operating system; empty for none."""
    if text and not _USER.fullmatch(text):
        raise refuse("user-malformed", _described(text), "1 to 32 of a-z, 0-9, '_' and '-', a letter or '_' first")
    return text


def login_name(text: str) -> str:
    """A user that exists already, such as ``jane.doe@example.com`` of a directory service."""
    if not re.fullmatch(r"\w[\w.@-]{0,99}", text, re.ASCII):
        raise refuse("user-malformed", _described(text), "1 to 100 of letters, digits and . _ @ -")
    return text


def variable_name(text: str) -> str:
    """The name of an environment variable."""
    if not _VARIABLE.fullmatch(text):
        found = f"text of {len(text)} characters, not shown"
        raise refuse(
            "variable-malformed", found, "the name of a variable, such as SHARDWRIGHT_PASSWORD", "not the value"
        )
    return text


def object_name(text: str) -> str:
    """The name of a Kubernetes object; empty for none."""
    if text and not (len(text) <= 63 and _LABEL.fullmatch(text)):
        wanted = "1 to 63 of a-z, 0-9 and '-' (inside)"
        raise refuse("kubernetes-name-malformed", _described(text), wanted, _slug(text))
    return text


def dotted_name(text: str) -> str:
    """The name of a Kubernetes object that may have dots, such as a StorageClass; empty for none."""
    if text and not (len(text) <= 253 and _SUBDOMAIN.fullmatch(text)):
        wanted = "1 to 253 of a-z, 0-9, '-' and '.' (inside)"
        raise refuse("kubernetes-name-malformed", _described(text), wanted, _slug(text, dots=True))
    return text


def quantity(text: str) -> str:
    """A size as a Kubernetes quantity, such as ``10Gi``."""
    if not bytes_of_quantity(text) or text.endswith(("m", "u", "n")):  # 500m is half a byte
        raise refuse("quantity-malformed", _described(text), "a size such as 10Gi", "a number and Mi, Gi or Ti")
    return text


def exported_path(text: str) -> str:
    """A directory on an NFS server."""
    short_path(text)
    if not _EXPORT.fullmatch(text) or ".." in text.split("/"):
        raise refuse("path-malformed", _described(text), "an absolute path, such as /export/redis")
    return text.rstrip("/") or "/"


def image(text: str) -> str:
    """An image reference with tag or digest. Without one, nodes might run different versions."""
    if not IMAGE.fullmatch(text):
        raise refuse("image-malformed", _described(text), "an image, such as docker.io/valkey/valkey:9.1")
    if ":" not in text.rpartition("/")[2]:
        raise refuse("image-untagged", _described(text), "an image with a tag or a digest", f"write {text}:VERSION")
    return text


def path(text: str) -> str:
    """A path that needs no quoting in any file that contains it; empty for none."""
    short_path(text)
    if text and not _PATH.fullmatch(text):
        raise refuse("path-malformed", _described(text), "letters, digits and . _ / @ + ~ - only")
    if text.startswith("-"):
        raise refuse("path-malformed", _described(text), "no '-' first, which tools take for an option")
    return text


def short_path(text: str) -> str:
    """A path of any characters, within the limits of the system. The error shows only its length."""
    if excess := path_excess(text):
        raise refuse("path-malformed", *excess)
    return text


def backup_place(text: str) -> str:
    """A path; or a remote that has no password and needs no quoting."""
    if ":" not in text:
        return path(text)
    short_path(text)
    if not is_remote(text):  # it may have a password
        wanted = "a directory, hosts:/PATH, restic:REPOSITORY or rclone:REMOTE:PATH"
        raise refuse("path-malformed", "a colon, but no program", wanted, "write restic: or rclone: before it")
    if text.startswith(f"{HOSTS}:") and not text.startswith(f"{HOSTS}:/"):
        raise refuse("path-not-absolute", "a relative path", f"a path on the hosts, such as {HOSTS}:/srv/backup")
    if text == "rclone:" or not _PATH.fullmatch(text.replace(":", "/")) or any(secrets_in(text)):
        wanted = "restic:REPOSITORY or rclone:REMOTE:PATH, with letters, digits and . _ / @ + ~ - : only"
        raise refuse("path-malformed", "a remote that is empty, or has a password or other characters", wanted)
    return text


def host_path(text: str) -> str:
    """A path in which ``{host}`` stands for the name of a host."""
    path(text.replace("{host}", "host"))
    return text


def address(text: str) -> str:
    """A DNS name in lower case, or else an `ip_address`."""
    return text.lower() if _is_dns_name(text) else ip_address(text)


def _is_dns_name(text: str) -> bool:
    """The last label must begin with a letter: resolvers take ``10.1`` and ``0x7f000001`` for addresses."""
    labels = text.lower().removesuffix(".").split(".")
    return text.isascii() and len(text) <= 253 and all(map(_LABEL.fullmatch, labels)) and labels[-1][0].isalpha()


def ip_address(text: str) -> str:
    """An IP address that other servers can reach, in its normal form. `addresses` decides if loopback is allowed."""
    found = quoted(text)
    if bracketed := re.fullmatch(r"\[(.*)\](?::\d+)?", text):
        raise refuse("address-malformed", found, "an IP address without brackets", f"write {bracketed[1]}")
    if "%" in text:
        raise refuse(
            "address-link-local", found, "an address without zone id", "link-local addresses don't reach peers"
        )
    ip = _parsed(text)
    if ip is None:
        raise _no_address(text)
    _reachable(ip, found)
    return str(ip)


def _parsed(text: str) -> Address | None:
    try:
        return ipaddress.ip_address(text)
    except ValueError:
        return None


def _no_address(text: str) -> PydanticCustomError:
    found = _described(text)
    if with_port := re.fullmatch(r"([\w.-]+):(\d+)", text, re.ASCII):
        hint = f"write address: {with_port[1]} and ports: [{with_port[2]}]"
        return refuse("address-malformed", found, "an address without port", hint)
    if re.search(r"[g-zG-Z]", text):
        return refuse("address-not-ip", found, "an IP address, or a DNS name of letters, digits, '-' and '.'")
    return refuse("address-malformed", found, "an IPv4 or IPv6 address", "no leading zeros, no brackets, no port")


def _reachable(ip: Address, found: str) -> None:
    """Rejects addresses that no other server can connect to."""
    mapped = ip.ipv4_mapped if isinstance(ip, ipaddress.IPv6Address) else None
    if mapped is not None:
        raise refuse("address-mapped", found, "the IPv4 address itself", f"write {mapped}")
    if ip.is_loopback:
        return
    if ip.is_unspecified:
        raise refuse("address-unreachable", found, "an address that peers can reach", "0.0.0.0 and :: are no addresses")
    if ip.is_link_local:
        raise refuse(
            "address-link-local", found, "an address that peers can reach", "link-local ends at the next switch"
        )
    if ip.is_multicast or int(ip) == 0xFFFFFFFF or (ip.version == 4 and ip.is_reserved):
        raise refuse(
            "address-unreachable", found, "the address of one host", "multicast, broadcast and reserved are none"
        )
    if isinstance(ip, ipaddress.IPv6Address) and int(ip) < 1 << 32:
        hint = "write the address without port; the port goes to ports"
        raise refuse("address-malformed", found, "an IPv6 address; this one looks like an address and a port", hint)


def _described(text: str) -> str:
    """The quoted text, with the position of the first character that is invisible or easily mistaken for another."""
    odd = next(((i, c) for i, c in enumerate(text) if not " " <= c <= "~"), None)
    if odd is None:
        return quoted(text)
    return f"{quoted(text)}, with U+{ord(odd[1]):04X} at position {odd[0] + 1}"


def _slug(text: str, *, dots: bool = False) -> str:
    kept = r"[^a-z0-9.-]+" if dots else r"[^a-z0-9-]+"
    slug = re.sub(kept, "-", text.lower()).strip("-.")[:63]
    return f"write {slug}" if slug and slug != text else ""
