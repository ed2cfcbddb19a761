"""`Login`: the address of an API server, the CAs that we trust, and our credentials."""

from __future__ import annotations

import ssl
from collections.abc import Callable
from dataclasses import dataclass
from urllib.parse import urlsplit

from shardwright.model.secret import Secret


@dataclass(frozen=True, slots=True)
class Login:
    """Address and credentials of an API server.

    Attributes:
        server: its URL.
        context: name of the context, for messages.
        namespace: the namespace of the context.
        tls: the trusted CAs, and our client certificate.
        authorization: value of the HTTP header; None if the client certificate identifies us.
        tls_name: name that the server's certificate must have; empty to use the host in the URL.
        proxy: URL of the HTTP proxy, if there is one.
        impersonation: the HTTP headers for ``as`` and its relatives in the kubeconfig.
        source: where the credentials are from, for messages.
        expires: when to get new credentials, in seconds since 1970; None: when the server rejects these.
        renew: gives new credentials for the same context, even if the current context is another by then.
    """

    server: str
    context: str
    namespace: str
    tls: ssl.SSLContext
    authorization: Secret | None = None
    tls_name: str = ""
    proxy: Secret | None = None
    impersonation: tuple[tuple[str, str], ...] = ()
    source: str = ""
    expires: float | None = None
    renew: Callable[[], Login] | None = None

    @property
    def path(self) -> str:
        """The path in the server's URL, to put before the path of each request. Rancher has one for each cluster."""
        return urlsplit(self.server).path.rstrip("/")

    @property
    def headers(self) -> list[tuple[str, str]]:
        """The HTTP headers that identify us. A name can occur several times."""
        own = [("Authorization", self.authorization.reveal())] if self.authorization is not None else []
        return [*own, *self.impersonation]


def trusting(file: str | None = None, text: str | None = None) -> ssl.SSLContext:
    """TLS settings that trust the CAs in a PEM file or text; those of this machine if there is neither.

    They accept what kubectl accepts. By default, Python rejects the CAs of MicroK8s and of older EKS clusters, which lack
    some extensions.

    Raises:
        OSError: the certificates can't be read.
    """
    tls = ssl.create_default_context(cafile=file, cadata=text)
    tls.verify_flags &= ~ssl.VERIFY_X509_STRICT
    return tls
