"""`open_pods`: the Kubernetes platform, reached through the API server."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from contextlib import contextmanager
from dataclasses import replace
from functools import partial

from shardwright.adapters.clock import RealClock
from shardwright.app.environment import Environment
from shardwright.app.kubernetes.nodes import ready_nodes, unready_nodes, with_engine_image
from shardwright.model.certificates import Certificates
from shardwright.platforms.kubernetes.control.api import Api
from shardwright.platforms.kubernetes.control.kubeconfig import login
from shardwright.platforms.kubernetes.control.platform import KubernetesPlatform
from shardwright.platforms.kubernetes.control.secrets import secret_fields
from shardwright.platforms.kubernetes.manifests import pods_of
from shardwright.platforms.kubernetes.pod_names import declared_seats
from shardwright.spec.model import ClusterSpec


@contextmanager
def open_pods(
    environment: Environment,
    *,
    lock: bool = False,
    restart: bool = False,
    creates_pods: bool = False,
    allowed: Collection[str] = (),
    connects: bool = True,
) -> Iterator[tuple[Environment, KubernetesPlatform]]:
    """Open the platform until the run is over. For other arguments and errors, see `platforms.open_platform`.

    Without `connects`, the run doesn't contact servers, and needs no certificates.
    """
    environment, image = with_engine_image(environment)
    spec, clock = environment.spec, RealClock()
    kube = pods_of(spec)
    processes = next(iter(environment.mode.processes.values()))
    api = Api(partial(login, kube.kubeconfig, kube.context), kube.namespace, clock)
    try:
        if connects and spec.tls is not None and spec.tls.secret:
            environment = replace(environment, in_secret=_certificates_in_secret(spec, spec.tls.secret, api))
        platform = KubernetesPlatform(spec, api, clock, processes, lock, restart, creates_pods, allowed)
        platform.certificates = environment.certificates if connects else None
        platform.prepare = lambda: ready_nodes(spec, image, api)
        platform.unready = lambda: unready_nodes(spec, image)
        yield replace(environment, places=platform.places), platform
    finally:
        api.close()


def _certificates_in_secret(spec: ClusterSpec, name: str, api: Api) -> Certificates:
    """Read the Secret that `tls.secret` names.

    Raises:
        SpecError: it is missing, or its certificate would not work.
    """
    from shardwright.adapters.certificate_files import certificates_in_secret  # slow to import, and rarely needed

    texts = {field: value.decode("utf-8", "replace") for field, value in secret_fields(api, name).items()}
    return certificates_in_secret(spec, texts, [seat.name for seat in declared_seats(spec)])
