"""Keeps clients out of a new cluster while a backup is restored into it. Pure.

Until the data is complete, the servers accept only a password that no client has. The configuration files have it, too,
so a restart lets nobody in. It is derived from the password in `cluster.yml`, so a later run can continue.
"""

from __future__ import annotations

import hashlib
import hmac
from dataclasses import replace

from shardwright.engines.acl_roles import Role
from shardwright.errors import PlanError, choices
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.secret import Secret
from shardwright.spec.model import Security

PREFIX = "restoring-"
"""Start of the password. `gather.sh` recognises it in configuration files."""


def closed(security: Security, cluster: str) -> Security:
    """Return what the servers accept during the restore.

    Raises:
        PlanError: ``restore-needs-password``: the cluster is open to everyone.
    """
    watching = tuple(user for user in security.others if user.role is Role.EXPORTER)  # they can read no key
    return Security(
        _password(security, cluster),
        users=watching,
        identity=security.identity,
        has_sentinels=security.has_sentinels,
        open_sentinels=security.open_sentinels,
        sidecar=security.sidecar,
        needs=security.needs,
    )


def opening(security: Security, cluster: str) -> Security:
    """Return the security of `cluster.yml`, for the run that ends the restore: servers then refuse its password."""
    return replace(security, retired=_password(security, cluster))


def is_restoring(security: Security) -> bool:
    """Return whether this run restores a backup, or ends a restore."""
    given = (security.password, security.retired)
    return any(secret is not None and secret.reveal().startswith(PREFIX) for secret in given)


def ends_restore(security: Security) -> bool:
    """Return whether this run lets clients in after a restore."""
    return security.retired is not None and security.retired.reveal().startswith(PREFIX)


def _password(security: Security, cluster: str) -> Secret:
    login = security.login
    if login is None or security.open:
        text = "the cluster has no password, so clients could read and write while the backup is restored"
        hint = choices(
            "add security.password to cluster.yml",
            "deploy with the consent starts-empty, keep clients out yourself, and run: "
            f"shardwright restore {ENVIRONMENT} --from FOLDER --into running --allow serves-partial-data",
        )
        raise PlanError("restore-needs-password", text, hint=hint)
    digest = hmac.new(login.password.reveal().encode(), f"restore {cluster}".encode(), hashlib.sha256)
    return Secret(PREFIX + digest.hexdigest())
