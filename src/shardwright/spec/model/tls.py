"""The section `tls` as a value."""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum

from shardwright.model.secret import Secret

CLIENT = "client"
"""Name of the certificate that shardwright makes for clients, and uses itself."""


class AuthClients(StrEnum):
    """Whether clients need a certificate: the values of ``tls-auth-clients``. Cluster members always need one."""

    YES = "yes"
    OPTIONAL = "optional"
    NO = "no"


@dataclass(frozen=True, slots=True)
class Tls:
    """Encrypted connections. Paths are on the control machine.

    `own`: directory of the CA that shardwright makes for the cluster. `ca`, `cert` and `key` are all given or all
    empty; `{host}` in `cert` and `key` is the host's name. `secret`: for pods, name of the Secret with your certificate.
    The TLS port is client port + `port_offset`. With `plain`, servers also accept clients without TLS.
    `ca_key`: path of the key of shardwright's CA, if it is not in `own`; `ca_password` encrypts it.
    `certificate_users`: the common name in a client's certificate is its user.
    `peer_name`: servers accept only other servers whose certificate has this name.
    """

    own: str
    ca: str = ""
    cert: str = ""
    key: str = ""
    auth_clients: AuthClients = AuthClients.OPTIONAL
    port_offset: int = 0
    plain: bool = False
    secret: str = ""
    ca_key: str = ""
    ca_password: Secret | None = None
    certificate_users: bool = False
    peer_name: str = ""

    @property
    def closes_client_port(self) -> bool:
        """Whether servers listen only on their TLS port, and that differs from their client port."""
        return bool(self.port_offset) and not self.plain
