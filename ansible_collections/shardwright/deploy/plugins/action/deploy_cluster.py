# SPDX-License-Identifier: Apache-2.0
"""See plugins/modules/deploy_cluster.py."""

from __future__ import annotations

from ansible_collections.shardwright.deploy.plugins.plugin_utils.acting import Running


class ActionModule(Running):
    """Deploy a cluster and prove it."""

    VERB = "deploy"
