"""What deploy scripts import: one function for each verb. Stable. Needs pyinfra. See docs/hosts/pyinfra.md."""

from shardwright.frontends.pyinfra.host_keys import check_host_keys
from shardwright.frontends.pyinfra.verbs import (
    Result,
    backup,
    cluster,
    drift,
    drill,
    import_data,
    prune,
    reboot,
    remove,
    restart,
    restore,
    start,
    stop,
    verify,
)

__all__ = [
    "Result",
    "backup",
    "cluster",
    "drift",
    "drill",
    "import_data",
    "prune",
    "reboot",
    "remove",
    "restart",
    "restore",
    "start",
    "stop",
    "verify",
]

# pyinfra has logged in already, and the script may send secrets, or fail, before it calls one of these functions.
check_host_keys()
