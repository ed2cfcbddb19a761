# SPDX-License-Identifier: Apache-2.0
"""See plugins/modules/reboot_hosts.py."""

from __future__ import annotations

from ansible_collections.shardwright.deploy.plugins.plugin_utils.acting import Running


class ActionModule(Running):
    """Patch and reboot the hosts."""

    VERB = "reboot"
