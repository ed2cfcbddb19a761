"""What `init` writes for Ansible: an inventory file beside `cluster.yml`.

It writes no ansible.cfg, because one in the project would hide the user's own. The collection needs none: Ansible finds
it where pip has installed it.
"""

from __future__ import annotations

import os
import shlex
from importlib.util import find_spec
from pathlib import Path

_INVENTORY = """\
# The hosts of cluster.yml, as an inventory for Ansible. See: shardwright explain ansible
plugin: shardwright.deploy.spec
"""


def write_inventory(home: Path) -> Path:
    """Write the inventory into the directory of an environment, and return its path."""
    inventory = home / "hosts.shardwright.yml"
    inventory.write_text(_INVENTORY, "utf-8")
    return inventory


def playbook_commands(inventory: Path) -> tuple[str, ...]:
    """Return the command that deploys with Ansible; none unless Ansible and the collection are installed beside us."""
    if not all(find_spec(name) for name in ("ansible", "ansible_collections", "ansible_collections.shardwright")):
        return ()
    path = shlex.quote(os.path.relpath(inventory))
    return (f"ansible-playbook -i {path} shardwright.deploy.site  # the same deploy, with Ansible",)
