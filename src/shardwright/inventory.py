"""What inventories of users import: ``from shardwright.inventory import load_inventory``. Stable. Needs pyinfra."""

from shardwright.frontends.pyinfra.host_keys import check_host_keys
from shardwright.frontends.pyinfra.inventory import load_inventory, refuse_others

__all__ = ["check_host_keys", "load_inventory", "refuse_others"]

# The deploy script that imports us may come after others, and pyinfra logs in before it reads any.
check_host_keys()
