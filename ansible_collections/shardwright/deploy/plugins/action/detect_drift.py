# SPDX-License-Identifier: Apache-2.0
"""See plugins/modules/detect_drift.py."""

from __future__ import annotations

from ansible_collections.shardwright.deploy.plugins.plugin_utils.acting import Running


class ActionModule(Running):
    """Find what differs from cluster.yml."""

    VERB = "drift"
