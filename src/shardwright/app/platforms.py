"""`open_platform`: opens the platform that an environment names, for front ends that only work on the servers.

Hosts are reached over shardwright's own ssh connections, pods through the API server.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager
from typing import assert_never

from shardwright.app.environment import Environment
from shardwright.platforms.platform import Platform
from shardwright.spec import model as spec_model


@contextmanager
def open_platform(
    environment: Environment,
    *,
    lock: bool = False,
    restart: bool = False,
    creates_pods: bool = False,
    checks_hosts: bool = False,
    allowed: Collection[str] = (),
    say: Callable[[str], object] = str,
) -> Iterator[tuple[Environment, Platform]]:
    """Provide the environment and its platform until the run is over.

    Args:
        environment: the environment as loaded.
        lock: whether the run takes the cluster's lock.
        restart: whether the run may restart servers.
        creates_pods: whether the run also creates what the servers run in. On hosts, that is the task of pyinfra or Ansible.
        checks_hosts: whether the run also checks the hosts, if it can log in there.
        allowed: names of allowed hazards.
        say: called with warnings.

    Raises:
        ObservationError: the platform can't be reached.
    """
    match environment.spec.platform:  # each case imports only its own platform, to save time
        case spec_model.Platform.HOSTS:
            from shardwright.app.hosts.hosts_over_ssh import servers_platform

            with servers_platform(environment, lock=lock, restart=restart, checks_hosts=checks_hosts, say=say) as hosts:
                yield environment, hosts
        case spec_model.Platform.KUBERNETES:
            from shardwright.app.kubernetes.platform import open_pods

            with open_pods(environment, lock=lock, restart=restart, creates_pods=creates_pods, allowed=allowed) as pods:
                yield pods
        case other:
            assert_never(other)


def on_kubernetes(environment: Environment) -> bool:
    """Return whether the environment's servers run in pods."""
    return environment.spec.platform is spec_model.Platform.KUBERNETES
