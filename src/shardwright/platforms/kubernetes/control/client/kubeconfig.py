"""`login` gives the address and the credentials of an API server, from a kubeconfig or from the pod that we run in.

The official package does the work, in `kubeconfig_loader`. It is slow to import, so only the first login imports it.
"""

from __future__ import annotations

from shardwright.platforms.kubernetes.control.client.credentials import Login


def login(kubeconfig: str, context: str) -> Login:
    """Read address and credentials of a context.

    Args:
        kubeconfig: path of the file; empty to try `KUBECONFIG`, then ``~/.kube/config``, then the service account of
            this pod.
        context: name of the context; empty for the current one.

    Raises:
        ObservationError: ``kubeconfig-missing``, ``kubeconfig-invalid``, ``kubernetes-login`` or ``kubernetes-proxy``.
    """
    from shardwright.platforms.kubernetes.control.client.kubeconfig_loader import load

    return load(kubeconfig, context)
