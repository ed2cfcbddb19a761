# SPDX-License-Identifier: Apache-2.0
"""See plugins/modules/restore_cluster.py."""

from __future__ import annotations

from ansible_collections.shardwright.deploy.plugins.plugin_utils.acting import Running


class ActionModule(Running):
    """Restore a cluster from a backup."""

    VERB = "restore"
