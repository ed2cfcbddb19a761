"""`open_platform`: opens the platform that an environment names, for front ends that only work on the servers.

No other module decides which platform to open. Hosts are reached over shardwright's own ssh connections, pods through
the API server.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager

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
    if not on_kubernetes(environment):
        from shardwright.app.hosts_over_ssh import servers_platform  # pods don't need its imports

        with servers_platform(environment, lock=lock, restart=restart, checks_hosts=checks_hosts, say=say) as platform:
            yield environment, platform
        return
    from shardwright.app.kubernetes_platform import open_pods  # most runs don't need its imports

    with open_pods(environment, lock=lock, restart=restart, creates_pods=creates_pods, allowed=allowed) as pods:
        yield pods


def on_kubernetes(environment: Environment) -> bool:
    """Return whether the environment's servers run in pods."""
    return environment.spec.platform is spec_model.Platform.KUBERNETES
