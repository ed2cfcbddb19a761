"""Finds the HTTP proxy for an API server: first in the kubeconfig, then in the environment, like kubectl."""

from __future__ import annotations

import os
from ipaddress import IPv4Address, IPv6Address, ip_address, ip_network
from urllib.parse import unquote, urlsplit

from shardwright.errors import ObservationError
from shardwright.model.secret import Secret


def proxy_of(server: str, configured: str) -> Secret | None:
    """The URL of the proxy, which may contain a password; None if no proxy is needed.

    Args:
        server: URL of the API server.
        configured: ``proxy-url`` in the kubeconfig. It takes precedence over the environment.

    Raises:
        ObservationError: ``kubernetes-proxy``: this type of proxy is not supported.
    """
    url = configured
    if not url and server.startswith("https:") and not _passed_by(urlsplit(server).hostname or ""):
        url = _variable("HTTPS_PROXY")
    if not url:
        return None
    url = url if "://" in url else f"http://{url}"
    hint = "name an http:// proxy in proxy-url of the kubeconfig, or in HTTPS_PROXY"
    if (scheme := url.partition("://")[0].lower()) != "http":
        text = f"{server} is behind a proxy of the kind {scheme}://, and only http:// is supported"
        raise ObservationError("kubernetes-proxy", text, hint=hint)
    if not is_url(url):
        text = f"{'proxy-url' if configured else 'HTTPS_PROXY'} is not like http://USER:PASSWORD@HOST:PORT"
        raise ObservationError("kubernetes-proxy", text, hint=f"{hint}; percent-encode its password")
    return Secret(url, hidden=unquote(urlsplit(url).password or ""))


def is_url(text: str) -> bool:
    """Whether it is an HTTP or HTTPS URL with a host, and with a valid port if it has one."""
    try:
        url = urlsplit(text)
        return url.scheme in ("http", "https") and bool(url.hostname) and url.port != 0 and " " not in text.strip()
    except ValueError:
        return False


def _passed_by(host: str) -> bool:
    """Whether NO_PROXY has the host: as a name, domain, address or network. This machine itself never needs a proxy."""
    address = _address(host)
    if host == "localhost" or (address is not None and address.is_loopback):
        return True
    return any(_names(entry.strip(), host, address) for entry in _variable("NO_PROXY").split(","))


def _names(entry: str, host: str, address: IPv4Address | IPv6Address | None) -> bool:
    if not entry:
        return False
    if address is not None:
        try:
            return address in ip_network(entry, strict=False)
        except ValueError:
            return entry == "*"
    domain = entry.removeprefix("*").lstrip(".")
    return entry == "*" or host == domain or host.endswith(f".{domain}")


def _address(host: str) -> IPv4Address | IPv6Address | None:
    try:
        return ip_address(host)
    except ValueError:
        return None


def _variable(name: str) -> str:
    return os.environ.get(name) or os.environ.get(name.lower()) or ""
