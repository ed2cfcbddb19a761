"""`Environment`: a loaded `cluster.yml`, with its mode and what its hosts need.

Knows neither pyinfra nor Ansible. Each path is loaded once per process, because pyinfra runs the deploy file once for
every host.
"""

from __future__ import annotations

import hashlib
import json
import os
import secrets
from collections.abc import Callable, Mapping
from contextlib import AbstractContextManager, closing
from dataclasses import dataclass, field, replace
from functools import cache, cached_property, partial
from pathlib import Path
from typing import TYPE_CHECKING

from shardwright.adapters.dns import look_up
from shardwright.app.inventory_hosts import HostFinder, Origin
from shardwright.errors import Problem, SpecError
from shardwright.members.settings.server_configuration import is_loopback
from shardwright.model.certificates import Certificates
from shardwright.model.endpoint import Endpoint
from shardwright.model.option_words import (
    CHART_MOUNT,
    ENVIRONMENT,
    UNSAVED,
    for_environment,
    for_pods,
    place_of,
    with_secrets,
)
from shardwright.model.placement import Placement
from shardwright.model.process import SERVER, beside
from shardwright.model.seat import Seat
from shardwright.model.secret import Secret
from shardwright.model.servers import Servers
from shardwright.modes.cluster.mode import ClusterMode
from shardwright.modes.cluster.placement import place
from shardwright.modes.cluster.topology import Topology
from shardwright.modes.mode import Mode
from shardwright.platforms.hosts.seats import HostAddresses, seats_of
from shardwright.platforms.kubernetes.pod_names import declared_seats, pods_of
from shardwright.ports import Addresses
from shardwright.spec import load as spec_file
from shardwright.spec import model as spec_model
from shardwright.spec.inventory import Inventory
from shardwright.spec.local_files.vaulted_files import Decrypt, without_vault
from shardwright.spec.model import ClusterSpec, KubernetesSpec
from shardwright.spec.text import mappings
from shardwright.spec.text.spec_text import spec_text

if TYPE_CHECKING:
    from shardwright.platforms.hosts.blueprint.host_blueprints import HostBlueprints
    from shardwright.platforms.hosts.control.connections import Connections
    from shardwright.platforms.kubernetes.control.client.api import Api

ReadImages = Callable[[ClusterSpec], Mapping[str, str]]
"""Returns the images that the pods of a spec have, by field."""
SEATS: Mapping[spec_model.Platform, Callable[[ClusterSpec], tuple[Seat, ...]]] = {
    spec_model.Platform.HOSTS: seats_of,
    spec_model.Platform.KUBERNETES: declared_seats,
}


def random_password() -> Secret:
    """A new password for `Security.sidecar`."""
    return Secret(secrets.token_hex(32))


@dataclass(frozen=True)
class ProcessAddresses:
    """`ports.Addresses` for servers, and for the processes that run beside them.

    Attributes:
        servers: the addresses of servers.
        others: for each process beside a server, that server's seat, and how far the process's port is from the
            server's.
    """

    servers: Addresses
    others: Mapping[Seat, tuple[Seat, int]]

    def endpoint(self, seat: Seat) -> Endpoint:
        """See `ports.Addresses.endpoint`."""
        server, distance = self.others.get(seat, (seat, 0))
        at = self.servers.endpoint(server)
        return Endpoint(at.host, at.port + distance, 0, by_name=at.by_name) if distance else at


@dataclass(frozen=True)
class Environment:
    """The spec at `path`, its warnings, and everything that follows from the spec.

    `seats` and `places` are the servers and addresses that a platform has found; None: those that `cluster.yml`
    declares. `in_secret` has the certificates of the Secret that `tls.secret` names, or those of `tls: true` in pods.

    A spec that was given as a mapping has its `text`, and a `path` in the working directory where no file is. `origin`
    is the inventory that gave the hosts; None if the spec lists them. For `allowed`, `makes_ca` and `renews`, see
    `certificate_files.certificates_of`. `members` are the servers for clients, if `clients.members` has found them.
    `read_again` is set while placeholders stand for the spec's passwords: see `with_passwords`. `new_password` gives
    the sidecars one if the deployment has none yet. If they got it, `unread_hosts` may have had another one.

    If Ansible has read the spec, a command line finds it with the result of `ansible_options`. `new_connections` then
    takes the place of our own ssh connections, and `decrypt` opens the files of its vault.
    """

    path: Path
    spec: ClusterSpec
    warnings: tuple[Problem, ...] = ()
    seats: tuple[Seat, ...] | None = None
    places: Addresses | None = None
    in_secret: Certificates | None = None
    text: str | None = field(default=None, repr=False)
    origin: Origin | None = None
    allowed: tuple[str, ...] = ()
    makes_ca: bool = True
    renews: bool = True
    members: tuple[Seat, ...] = ()
    read_again: Callable[[], Environment] | None = field(default=None, repr=False, compare=False)
    new_password: Callable[[], Secret] = field(default=random_password, repr=False, compare=False)
    unread_hosts: tuple[str, ...] = ()
    ansible_options: Callable[[], tuple[str, ...]] = field(default=tuple, repr=False, compare=False)
    new_connections: Callable[[], AbstractContextManager[Connections]] | None = field(default=None, compare=False)
    decrypt: Decrypt = field(default=without_vault, repr=False, compare=False)

    def with_passwords(self) -> Environment:
        """Itself; or, if it was read without passwords, the result of reading its source with them.

        Raises:
            ShardwrightError: see `read`.
        """
        return self if self.read_again is None else self.read_again()

    @cached_property
    def mode(self) -> Mode:
        """The deployment that the spec describes, in its mode."""
        seats = self.seats if self.seats is not None else SEATS[self.spec.platform](self.spec)
        match self.spec.mode:
            case spec_model.Mode.CLUSTER:
                return ClusterMode.of(self.spec, seats)
            case spec_model.Mode.SENTINEL | spec_model.Mode.STANDALONE:
                from shardwright.modes.sentinel.mode import SentinelMode  # clusters don't need its imports

                return SentinelMode.of(self.spec, seats)

    @property
    def placement(self) -> Placement:
        """See `Mode.placement`. Pods that nobody has looked at have no nodes, so it says nothing about their losses."""
        if self.seats is not None or self.spec.kubernetes is None:
            return self.mode.placement
        unscheduled = tuple(replace(seat, host="", zone="") for seat in self.mode.processes)
        return replace(self, seats=unscheduled).mode.placement

    @property
    def declares_addresses(self) -> bool:
        """Whether the addresses are known before the servers exist. Somebody else's server may then listen there."""
        return self.places is None

    @property
    def has_bus_between_hosts(self) -> bool:
        """Whether this is a cluster on several hosts, so that its bus may pass their filters."""
        if not self.spec.mode.sharded or not self.declares_addresses:
            return False
        return len({host.announced for host in self.spec.hosts if not is_loopback(host.announced)}) > 1

    @property
    def place(self) -> str:
        """What a command line calls it: the directory of a cluster.yml, or the path of a file with another name."""
        return place_of(self.path) if self.text is None else UNSAVED

    @property
    def unnamed_inventory(self) -> str:
        """The inventory that a command line must add to `place`; empty if the spec needs none, or names it."""
        return self.origin.shown if self.origin is not None and not self.origin.named else ""

    @property
    def options(self) -> tuple[str, ...]:
        """The options that a command line needs for it."""
        return self.ansible_options() or (("--inventory", self.unnamed_inventory) if self.unnamed_inventory else ())

    def worded(self, text: str) -> str:
        """The text with this environment in its commands, and with the name of its file."""
        options = self.options if ENVIRONMENT in text else ()  # a play reads the variables of all hosts to find them
        wording = for_environment(self.place, options, by_ansible=bool(options and self.ansible_options()))
        return wording(for_pods(text) if self.spec.kubernetes else text)

    @property
    def name(self) -> str:
        """What messages call the spec."""
        return str(self.path) if self.text is None else mappings.NAME

    @property
    def content(self) -> bytes:
        """The spec as a file.

        Raises:
            OSError: the file can't be read any more.
        """
        return self.path.read_bytes() if self.text is None else self.text.encode()

    @property
    def sha256(self) -> str:
        """SHA-256 of the spec, and of what an inventory or DNS says of its hosts; empty if the file can't be read.

        Logins are left out, because the person who applies a plan may log in differently from its author.
        """
        try:
            digest = hashlib.sha256(self.content)
        except OSError:
            return ""
        for host in self.spec.hosts if self.origin else ():
            fields = (host.name, host.address, host.ports, host.zone, host.rack, host.hostname, host.leaving)
            digest.update(json.dumps((*fields, host.sentinel)).encode())
        if self.spec.firewall is not None and self.spec.firewall.has_groups:
            firewall = self.spec.firewall
            digest.update(json.dumps((firewall.clients, firewall.metrics, firewall.members)).encode())
        for host in self.spec.hosts:
            if host.announce or host.dns_names:
                digest.update(json.dumps(host.addresses).encode())
        return digest.hexdigest()

    @property
    def servers(self) -> Servers:
        """All servers that the spec describes."""
        return self.mode.servers

    @cached_property
    def addresses(self) -> Addresses:
        """The addresses of its servers, and of the processes beside them."""
        others = {
            beside(seat, process.name): (seat, process.ports[process.ready])
            for seat, processes in self.mode.processes.items()
            for process in processes
            if process.name != SERVER and (not process.sidecar or process.program == "haproxy")
        }
        return ProcessAddresses(self.places if self.places is not None else HostAddresses(self.spec), others)

    @cached_property
    def blueprints(self) -> HostBlueprints:
        """The packages, files and services that each host needs."""
        from shardwright.platforms.hosts.blueprint.host_blueprints import HostBlueprints  # pods don't need its imports

        return HostBlueprints(self.spec, self.mode.processes, self.certificates)

    @cached_property
    def certificates(self) -> Certificates | None:
        """The certificates that it needs for TLS; None without TLS.

        Raises:
            SpecError: they can't be read, or would not work.
        """
        if self.spec.tls is None or self.spec.tls.secret or self.in_secret is not None:
            return self.in_secret
        from shardwright.adapters.certificate_files import certificates_of  # slow to import, and rarely needed

        return certificates_of(self.spec, self.allowed, makes_ca=self.makes_ca, renews=self.renews)


def topology_of(spec: ClusterSpec) -> Topology:
    """Return the topology of a `spec` in cluster mode on hosts.

    Raises:
        SpecError: see `place`.
    """
    return place(spec, seats_of(spec))


def read(
    source: Path | Mapping[str, object],
    *,
    passwords: bool = True,
    running: Inventory | None = None,
    inventory: str = "",
    env: Mapping[str, str] | None = None,
    read_secret: spec_file.ReadSecret | None = None,
    read_images: ReadImages | None = None,
    earlier_text: str = "",
) -> Environment:
    """Load an environment.

    Args:
        source: path of the spec, or a mapping with the same fields. A mapping's relative paths start at the working
            directory.
        passwords: whether to read the passwords.
        running: the inventory that pyinfra or Ansible runs with, for ``hosts: {group: NAME}``.
        inventory: the inventory that the command line was given, for the same.
        env: environment variables that passwords are read from; by default those of the process.
        read_secret: reads a Secret of Kubernetes; by default with a connection of its own.
        read_images: likewise, for a spec in which the Helm chart has filled in images. Only a run asks: without
            `passwords`, the spec keeps those of the chart.
        earlier_text: stands for the content of the file.

    Raises:
        SpecError: lists every mistake in the spec.
        ShardwrightError: the inventory can't be read; or a password is in a Secret, and Kubernetes can't be asked.
    """
    path = path_of(source)
    finder = HostFinder(path, running, inventory)
    text = mappings.text_of(source) if isinstance(source, Mapping) else None
    file = str(source) if text is None else mappings.NAME
    try:
        spec, warnings = spec_file.loads(
            (earlier_text or spec_text(path)) if text is None else text,
            file=file,
            directory=path.absolute().parent,
            env=env,
            passwords=passwords,
            read_secret=read_secret or _read_secret,
            find_hosts=finder,
            find_addresses=finder.addresses,
            look_up=look_up,
        )
    except SpecError as error:
        error.reword(for_environment(place_of(path) if text is None else UNSAVED))
        if path.is_relative_to(CHART_MOUNT) and "KUBERNETES_SERVICE_HOST" in os.environ:
            error.reword(with_secrets)
        raise
    if passwords and text is None and spec.kubernetes is not None:
        spec = _with_kept_images(path, spec, read_images)
    if inventory and finder.origin is None:
        raise unused_inventory(inventory, file)
    again = partial(
        read, source, running=running, inventory=inventory, env=env, read_secret=read_secret, read_images=read_images
    )
    read_again = None if passwords else cache(again)
    return Environment(path, spec, warnings, text=text, origin=finder.origin, read_again=read_again)


def unused_inventory(inventory: str, file: str) -> SpecError:
    """The error for a command with ``--inventory``, if the spec in `file` takes no hosts from one."""
    found, wanted = f"no group, but the command has --inventory {inventory}", "hosts: {group: NAME}"
    return SpecError([Problem("inventory-differs", "hosts", found, wanted, "leave out --inventory")], file=file)


def path_of(source: Path | Mapping[str, object]) -> Path:
    """The file of a spec. A mapping counts as a file in the working directory."""
    return Path.cwd() / mappings.NAME if isinstance(source, Mapping) else source


load = cache(read)
"""Like `read`, but only once for each path."""


def _read_secret(kubernetes: KubernetesSpec, name: str) -> Mapping[str, bytes]:
    from shardwright.platforms.kubernetes.control.records.secrets import secret_fields  # hosts don't need its imports

    with _connected(kubernetes) as api:
        return secret_fields(api, name)


def _connected(kubernetes: KubernetesSpec) -> closing[Api]:
    from shardwright.adapters.clock import RealClock
    from shardwright.platforms.kubernetes.control.client.api import Api
    from shardwright.platforms.kubernetes.control.client.kubeconfig import login

    return closing(Api(partial(login, kubernetes.kubeconfig, kubernetes.context), kubernetes.namespace, RealClock()))


def _with_kept_images(path: Path, spec: ClusterSpec, read_images: ReadImages | None) -> ClusterSpec:
    # Hosts don't need these imports.
    from shardwright.platforms.kubernetes.control.records.chart_defaults import read_chart_defaults

    if not (fields := read_chart_defaults(path).images):
        return spec
    from shardwright.platforms.kubernetes.control.records.kept_images import deployed_images, with_kept_images

    if read_images is not None:
        return with_kept_images(spec, fields, read_images(spec))
    with _connected(pods_of(spec)) as api:
        return with_kept_images(spec, fields, deployed_images(api, spec.name))
