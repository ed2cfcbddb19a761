"""Steps that change who may log in to a server, and which certificate it shows."""

from __future__ import annotations

from dataclasses import dataclass, field

from shardwright.model.seat import Seat


@dataclass(frozen=True, slots=True)
class AdmitPassword:
    """Make `node` accept `security.password`, and `security.previous` if set, as well as its current passwords.

    `ends_restore`: whether `node` has the temporary password of a restore so far.
    """

    node: Seat
    ends_restore: bool = False

    def __str__(self) -> str:
        return f"accept the new password on {self.node}"


@dataclass(frozen=True, slots=True)
class SetUsers:
    """Give `users` on `node` the passwords and rights that `cluster.yml` lists."""

    node: Seat
    users: tuple[str, ...]

    def __str__(self) -> str:
        return f"set {_users(self.users)} on {self.node}"


@dataclass(frozen=True, slots=True)
class LimitUsers:
    """Remove passwords and rights of `users` on `node` that `cluster.yml` does not list."""

    node: Seat
    users: tuple[str, ...]

    def __str__(self) -> str:
        return f"limit {_users(self.users)} on {self.node}"


def _users(names: tuple[str, ...]) -> str:
    return f"the user{'s' if len(names) > 1 else ''} {', '.join(names)}"


@dataclass(frozen=True, slots=True)
class UsePassword:
    """Set the password that `node` logs in to its primary with. `user` is the user name; empty for none."""

    node: Seat
    user: str = ""

    def __str__(self) -> str:
        return f"replicate with the password on {self.node}" + (f" as user {self.user}" if self.user else "")


@dataclass(frozen=True, slots=True)
class RetirePassword:
    """Make `node` reject the passwords of `cluster.yml` that are no longer valid.

    `closing`: also reject clients without a password. For `ends_restore`, see `AdmitPassword`.
    """

    node: Seat
    closing: bool = False
    ends_restore: bool = False

    def __str__(self) -> str:
        return f"refuse {'clients without a password' if self.closing else 'the old password'} on {self.node}"


@dataclass(frozen=True, slots=True)
class SwapPassword:
    """Give `users` on `node` the new password in place of the leaked one, and close their connections."""

    node: Seat
    users: tuple[str, ...]

    def __str__(self) -> str:
        return f"replace the retired password of {_users(self.users)} on {self.node}, and close their connections"


@dataclass(frozen=True, slots=True)
class RenewLogin:
    """Make `node` log in to its peers with the password of `owner`, in place of the leaked one. Its user stays."""

    node: Seat
    owner: str

    def __str__(self) -> str:
        return f"log in with the new password on {self.node}"


@dataclass(frozen=True, slots=True)
class SwitchOffUser:
    """End the login of a `user` that has left `cluster.yml`. Its sessions stay."""

    node: Seat
    user: str

    def __str__(self) -> str:
        return f"switch off the user {self.user} on {self.node}"


@dataclass(frozen=True, slots=True)
class CloseSessions:
    """Close the connections of a `user` that is switched off, except the links of replicas.

    `deletes`: then delete the user. `number`: how many of the connections are those of clients.
    """

    node: Seat
    user: str
    deletes: bool = False
    number: int = field(default=0, compare=False, repr=False)

    def __str__(self) -> str:
        return f"close the sessions of the user {self.user} on {self.node}" + (
            ", and delete it" if self.deletes else ""
        )


@dataclass(frozen=True, slots=True)
class DropPasswords:
    """Leave `user` with only the passwords of `cluster.yml`. `number`: how many it loses."""

    node: Seat
    user: str
    number: int = field(default=0, compare=False, repr=False)

    def __str__(self) -> str:
        return f"refuse other passwords of the user {self.user} on {self.node}"


Revocation = SwitchOffUser | CloseSessions | DropPasswords


@dataclass(frozen=True, slots=True)
class ChangeTls:
    """Change the ports that `node` listens on, or what it encrypts: `what` in words, `settings` as (name, value).

    `temporary`: the step puts the old values back after a moment.
    """

    node: Seat
    what: str
    settings: tuple[tuple[str, str], ...]
    temporary: bool = False

    def __str__(self) -> str:
        return f"{self.what} on {self.node}"


@dataclass(frozen=True, slots=True)
class LoadCertificate:
    """Make `node` reload its certificate and key."""

    node: Seat

    def __str__(self) -> str:
        return f"load the new certificate on {self.node}"
