"""The use case `init`: writes a new environment and the project around it, and says what to type next."""

from __future__ import annotations

import os
import platform
import shlex
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from importlib.util import find_spec
from pathlib import Path

from shardwright.adapters import ansible_inventory, pyinfra_inventory
from shardwright.adapters.dns import look_up
from shardwright.app.project.files import KeptFile, kept_files, write_project
from shardwright.app.project.find_environment import PLACE
from shardwright.platforms.hosts.bundle.lookup import ENGINE
from shardwright.spec.checks.security import ask_for
from shardwright.spec.model import Mode, Platform
from shardwright.spec.writing.kubernetes_scaffold import write_kubernetes_environment
from shardwright.spec.writing.scaffold import VARIABLE, FoundHost, write_environment

_INVENTORY = """\
# The hosts of cluster.yml, as an inventory for Ansible. See: shardwright explain ansible
plugin: shardwright.deploy.spec
"""


@dataclass(frozen=True, slots=True)
class NewEnvironment:
    """The options of a new environment.

    Attributes:
        name: name of the environment and of the cluster.
        engine: redis, valkey or bundled; empty for the default of `write_environment`.
        hosts: each ``ADDRESS``, ``NAME=ADDRESS`` or ``NAME=ADDRESS@ZONE``.
        ansible: an Ansible inventory with further hosts; empty for none.
        pyinfra: a pyinfra inventory with further hosts; empty for none.
        group: which group of these inventories to use.
        shards: number of primaries.
        replicas: number of replicas per shard.
        platform: hosts or kubernetes.
        namespace: the namespace of the pods; empty for `name`.
        image: the image of the servers; empty for the official one.
        mode: cluster, sentinel or standalone.
    """

    name: str = "local"
    engine: str = ""
    hosts: Sequence[str] = ()
    ansible: str = ""
    pyinfra: str = ""
    group: str = "all"
    shards: int = 3
    replicas: int = 1
    platform: str = "hosts"
    namespace: str = ""
    image: str = ""
    mode: str = "cluster"


@dataclass(frozen=True, slots=True)
class InitResult:
    """The files that were written, the commands to type next, the user's files that were kept, and warnings."""

    files: tuple[Path, ...]
    commands: tuple[str, ...]
    kept: tuple[KeptFile, ...] = ()
    warnings: tuple[str, ...] = ()


def init(
    wanted: NewEnvironment, directory: Path | None, *, force: bool, env: Mapping[str, str] = os.environ
) -> InitResult:
    """Write the environment, and the project around it if there is none yet.

    Args:
        wanted: what to write.
        directory: where to write the environment, without a project; None: ``inventories`` in the working directory.
        force: overwrite an existing environment.
        env: environment variables, which may already have the password.

    Raises:
        SpecError: the environment exists, or would not load.
        ApplyError: an inventory could not be read.
    """
    if wanted.platform == Platform.KUBERNETES:
        return _init_pods(wanted, directory, force=force, env=env)
    found = (
        *(ansible_inventory.read_inventory(wanted.ansible, wanted.group) if wanted.ansible else ()),
        *(pyinfra_inventory.read_inventory(wanted.pyinfra, wanted.group) if wanted.pyinfra else ()),
    )
    home = (directory or PLACE) / wanted.name
    hosts: list[str | FoundHost] = [*wanted.hosts, *(_with_key_from(home, host) for host in found)]
    written = write_environment(
        directory or PLACE,
        wanted.name,
        engine=wanted.engine,
        hosts=hosts,
        shards=wanted.shards,
        replicas=wanted.replicas,
        memory=os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES"),
        mode=Mode(wanted.mode),
        force=force,
        look_up=look_up,
    )
    kept = kept_files(Path.cwd()) if directory is None else ()
    around = write_project(Path.cwd()) if directory is None else ()
    password = (ask_for(VARIABLE),) if hosts and VARIABLE not in env else ()
    inventory = write_inventory(home)
    commands = (*password, *_deploy_commands(wanted.name, directory), *playbook_commands(inventory))
    warnings = tuple(_warnings(wanted.engine, local=not hosts))
    return InitResult((*written, inventory, *around), commands, kept, warnings)


def _init_pods(wanted: NewEnvironment, directory: Path | None, *, force: bool, env: Mapping[str, str]) -> InitResult:
    """Write an environment on Kubernetes. Contacts nothing."""
    namespace = wanted.namespace or wanted.name
    written = write_kubernetes_environment(
        directory or PLACE,
        wanted.name,
        engine=wanted.engine,
        image=wanted.image,
        namespace=namespace,
        shards=wanted.shards,
        replicas=wanted.replicas,
        force=force,
        mode=Mode(wanted.mode),
    )
    kept = kept_files(Path.cwd()) if directory is None else ()
    around = write_project(Path.cwd()) if directory is None else ()
    password = (ask_for(VARIABLE),) if VARIABLE not in env else ()
    create = f"kubectl create namespace {namespace}  # unless it exists"
    return InitResult((*written, *around), (*password, create, *_deploy_commands(wanted.name, directory)), kept)


def _deploy_commands(name: str, directory: Path | None) -> tuple[str, ...]:
    """The commands that preview and deploy the new environment."""
    if directory is not None:  # there is no deploy script for pyinfra
        return f"shardwright plan {directory / name}", f"shardwright deploy {directory / name}"
    return (
        f"pyinfra --dry {PLACE / name}/inventory.py deploy/cluster.py",
        f"pyinfra -y {PLACE / name}/inventory.py deploy/cluster.py",
        f"shardwright deploy {name}  # the same deploy, from the command line",
    )


def _warnings(engine: str, *, local: bool) -> Iterator[str]:
    """What keeps this installation from deploying the new environment."""
    if local and platform.system() != "Linux":
        yield f"servers need Linux, and this machine is {platform.system()}: name Linux hosts with --host"
    is_bundled = engine == "bundled" or (local and not engine)
    if is_bundled and not ENGINE.is_file():
        yield "this package has no bundled engine: write engine: valkey or redis, or see  shardwright explain install"


def _with_key_from(home: Path, host: FoundHost) -> FoundHost:
    """In an inventory, the path of a key starts at the working directory. In `cluster.yml`, it starts at `home`."""
    key = host.ssh.get("key", "")
    if not key or key.startswith(("/", "~", "{{")):
        return host
    return replace(host, ssh={**host.ssh, "key": os.path.relpath(key, home)})


def write_inventory(home: Path) -> Path:
    """Write the inventory into the directory of an environment, and return its path.

    It writes no ansible.cfg, because one in the project would hide the user's own. The collection needs none: Ansible
    finds it where pip has installed it.
    """
    inventory = home / "hosts.shardwright.yml"
    inventory.write_text(_INVENTORY, "utf-8")
    return inventory


def playbook_commands(inventory: Path) -> tuple[str, ...]:
    """Return the command that deploys with Ansible; none unless Ansible and the collection are installed beside us."""
    if not all(find_spec(name) for name in ("ansible", "ansible_collections", "ansible_collections.shardwright")):
        return ()
    path = shlex.quote(os.path.relpath(inventory))
    return (f"ansible-playbook -i {path} shardwright.deploy.site  # the same deploy, with Ansible",)
