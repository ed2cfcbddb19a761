"""`PlayCluster`: a cluster, and which hosts of the running play are its hosts. All others are left alone."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, contextmanager, suppress
from dataclasses import replace
from functools import cache, partial

from shardwright.app.environment import Environment
from shardwright.errors import OptionError, PlanError, ShardwrightError
from shardwright.frontends.ansible import play_values, specs
from shardwright.frontends.ansible.connections import PlayConnections
from shardwright.frontends.ansible.play import HostVariables, Play
from shardwright.frontends.ansible.play_lock import PlayLock
from shardwright.frontends.ansible.play_password import PlayPassword
from shardwright.frontends.ansible.postponement import Postponement
from shardwright.frontends.ansible.vaulted_tls import with_texts
from shardwright.spec.inventory import LOCAL, InventoryHost, Tool, announced_of, name_of, number
from shardwright.spec.model import HostSpec

TOOL = Tool.ANSIBLE
_HINT = "name hosts in the inventory as in cluster.yml, or set the variable shardwright_host"


class Members:
    """Matches the hosts of a spec with those of the inventory."""

    def __init__(self, play: HostVariables, environment: Environment) -> None:
        self.play, self.environment = play, environment
        self._names: dict[str, str | None] = {}

    def name_of(self, host: HostSpec) -> str | None:
        """The inventory's name for a host of the spec; None if the inventory does not have it.

        Raises:
            PlanError: ``host-ambiguous``.
        """
        if host.name not in self._names:
            self._names[host.name] = self._find(host)
        return self._names[host.name]

    def inventory_names(self) -> dict[str, str]:
        """The inventory's name for each host of the spec that it has. Raises nothing: it serves to report errors."""
        names = {}
        for host in self.environment.spec.hosts:
            with suppress(ShardwrightError):
                if name := self.name_of(host):
                    names[host.name] = name
        return names

    def is_in_inventory(self) -> bool:
        """Whether the inventory has any host of the spec."""
        return any(map(self.name_of, self.environment.spec.hosts))

    def in_play(self) -> tuple[HostSpec, ...]:
        """The hosts of the spec that the play works on.

        Raises:
            OptionError: ``host-unknown``: the inventory has none of them.
        """
        hosts = self.environment.spec.hosts
        if hosts and not self.is_in_inventory():
            raise _unknown(self.environment, self.play.host)
        return tuple(host for host in hosts if self.name_of(host) in self.play.hosts)

    def names_in_play(self) -> list[str]:
        """The hosts of the play that belong to the cluster, in the play's order. Raises nothing."""
        names = set(self.inventory_names().values())
        return [host for host in self.play.hosts if host in names]

    def leader(self) -> str | None:
        """The first host of the play that belongs to the cluster."""
        hosts = self.environment.spec.hosts
        for name in self.play.hosts:
            if self.play.variable(name, "shardwright_host") in [host.name for host in hosts]:
                return name  # without reading the variables of all other hosts
            if name in map(self.name_of, hosts):
                return name
        return None

    def own_host(self, name: str | None) -> HostSpec | None:
        """The host of the spec that this task runs for; None if it runs for a host outside the cluster.

        Args:
            name: its name in the spec, if the task gives one.

        Raises:
            OptionError: ``host-unknown``.
        """
        play, hosts = self.play, self.environment.spec.hosts
        name = name or play.variable(play.host, "shardwright_host")
        for host in hosts:
            if host.name == (name or play.host):
                self._names[host.name] = play.host
                return host
        if name:
            raise _unknown(self.environment, name)
        return next((host for host in self.in_play() if self.name_of(host) == play.host), None)

    def _find(self, host: HostSpec) -> str | None:
        """Match by the first rule that has a match. The ssh port tells hosts behind one address apart."""
        origin, inventory = self.environment.origin, self.play.inventory
        group = origin.group if origin and origin.running else ""
        pool = inventory.members(group) if group else inventory.hosts
        unnamed = [other for other in pool if other.value(TOOL, "name") is None]
        matches = (
            [other for other in pool if other.value(TOOL, "name") == host.name]
            or [other for other in unnamed if name_of(other, TOOL) == host.name]
            or [other for other in unnamed if _is_reached_as(other, host)]
        )
        if not group:  # the hosts of the spec's own group can't be namesakes
            matches = [other for other in matches if not self._of_another_spec(other, host)]
        names = [other.name for other in matches if other.name in self.play.hosts] or [other.name for other in matches]
        if len(names) > 1:
            hint = f"set the variable shardwright_host: {host.name} for exactly one of them"
            raise PlanError("host-ambiguous", f"{host.name} matches {', '.join(names)} in the inventory", hint=hint)
        if not names and host.connect == LOCAL and "localhost" in self.play.hosts:
            return "localhost"
        return next(iter(names), None)

    def _of_another_spec(self, other: InventoryHost, host: HostSpec) -> bool:
        """Whether a namesake is another machine, with a spec of its own."""
        spec = other.value(TOOL, "spec")
        return spec not in (None, self.play.variable(self.play.host, "shardwright_spec")) and not (
            other.name in self.play.hosts or _is_reached_as(other, host)
        )


class PlayCluster(Members):
    """The environment of a task, with the logins and the lock of its play."""

    play: Play

    def __init__(self, play: Play, environment: Environment) -> None:
        super().__init__(play, environment)
        self.password = PlayPassword(play, environment.spec)
        self.environment = replace(environment, new_password=self.password.get)
        self.connections = PlayConnections(play, self.name_of)
        self.lock = PlayLock(play, environment.spec.name)
        self.postponement = Postponement(play, environment.spec.name)

    @contextmanager
    def in_use(self) -> Iterator[None]:
        """Close its logins at the end. The commands in an error get its name."""
        with closing(self.connections):
            try:
                yield
            except ShardwrightError as error:
                error.reword(self.environment.worded)
                raise

    def allow(self, hazards: tuple[str, ...]) -> None:
        """Give the environment the consents of the task: in CI, it needs one to make a CA. Check mode makes none."""
        self.environment = replace(self.environment, allowed=hazards, makes_ca=not self.play.check)


def members_of(play: HostVariables, source: specs.Source) -> list[str]:
    """The hosts of a spec that the inventory has, by their names there. Reads no password.

    Empty for a spec with mistakes: its task reports them.
    """
    try:
        if members := play.inventory.members(specs.group_of(source)):
            return [host.name for host in members]
        return list(Members(play, specs.load(source, play, passwords=False)).inventory_names().values())
    except ShardwrightError:
        return []


def load(
    play: HostVariables,
    source: specs.Source,
    holders: Sequence[str],
    *,
    may_install: bool,
    spec_of: Callable[[str], object] | None = None,
    passwords: bool = True,
) -> Environment:
    """Load the environment, with the passwords and keys that the cluster's own hosts have.

    Args:
        play: the running play.
        source: the spec.
        holders: the hosts of the play that have this spec. They stand in if the play has no host of the cluster.
        may_install: whether new servers may get these passwords.
        spec_of: gives the spec of a host of the inventory; by default its variable `shardwright_spec`.
        passwords: whether to read the passwords now.

    Raises:
        ShardwrightError: the spec has mistakes, or a password differs between two places.
    """

    @cache
    def owners() -> list[Sequence[str]]:
        members = members_of(play, source)
        if in_play := [host for host in members if host in play.hosts]:
            return [in_play]  # the others lack what this play has set with set_fact or include_vars
        # Running servers just refuse a wrong password. New ones would keep it, and either side may have a mere default.
        if may_install or not members:
            return [[*members, *holders]]
        return [members, holders]

    environment = specs.load(
        source, play, passwords=passwords, secret=lambda name: play_values.secret(play, name, owners())
    )
    if not passwords:
        again = partial(load, play, source, holders, may_install=may_install, spec_of=spec_of)
        environment = replace(environment, read_again=cache(again))
    names = cache(lambda: Members(play, environment).inventory_names())

    def own_spec(name_in_spec: str) -> object:
        if (host := names().get(name_in_spec)) is None:
            return None
        return spec_of(host) if spec_of is not None else play.variable(host, "shardwright_spec")

    return with_texts(replace(environment, decrypt=play.decrypt), source, play, own_spec)


def is_left_out(play: Play, source: specs.Source) -> bool:
    """Whether the inventory has hosts of this spec, but the play has none of them. Reads no password.

    Names come before the variables of other hosts, which may be in a vault. A spec that can't be read is not left out:
    its task reports the mistake.
    """
    hosts = {*play.hosts}
    if all(host.name in hosts for host in play.inventory.hosts):
        return False
    try:
        if group := specs.group_of(source):
            members = {host.name for host in play.inventory.members(group)}
            return bool(members) and members.isdisjoint(hosts)
        wanted = specs.load(source, play, passwords=False).spec.hosts
    except ShardwrightError:
        return False
    if "localhost" in hosts and any(host.connect == LOCAL for host in wanted):
        return False
    inside = [other for other in play.inventory.hosts if other.name in hosts]
    if any(_may_be(other, host) for other in inside for host in wanted):
        return False
    has_namesake = not {host.name for host in wanted}.isdisjoint(other.name for other in play.inventory.hosts)
    return has_namesake or any(_may_be(other, host) for other in play.inventory.hosts for host in wanted)


def _may_be(other: InventoryHost, host: HostSpec) -> bool:
    return host.name in (other.name, name_of(other, TOOL)) or _is_reached_as(other, host)


def host_of(environment: Environment, name: str) -> HostSpec:
    """The host with this name in the spec.

    Raises:
        OptionError: ``host-unknown``.
    """
    for host in environment.spec.hosts:
        if host.name == name:
            return host
    raise _unknown(environment, name)


def _unknown(environment: Environment, name: str) -> PlanError:
    known = ", ".join(host.name for host in environment.spec.hosts)
    return OptionError("host-unknown", f"{environment.name} names no host {name!r}; it has {known}", hint=_HINT)


def _is_reached_as(other: InventoryHost, host: HostSpec) -> bool:
    if host.connect == LOCAL:
        return other.name in ("localhost", "127.0.0.1") and other.target(TOOL) == LOCAL
    targets = {other.name, other.target(TOOL), announced_of(other, TOOL)}
    same_port = number(other.value(TOOL, "port") or 22) == (host.ssh.port or 22)
    names = {host.connect} if host.is_remote_loopback else {host.connect, host.announced}
    return same_port and not targets.isdisjoint(names)
