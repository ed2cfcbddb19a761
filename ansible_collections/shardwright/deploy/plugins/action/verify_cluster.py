# SPDX-License-Identifier: Apache-2.0
"""Proves the cluster again; see plugins/modules/verify_cluster.py."""

from __future__ import annotations

from ansible_collections.shardwright.deploy.plugins.plugin_utils.acting import Acting, cluster


class ActionModule(Acting):
    """`shardwright.frontends.ansible.cluster.verify`."""

    OPTIONS = {
        "deep": {"type": "bool", "default": False},
        "reports": {"type": "path", "default": "reports"},
        "results": {"type": "list", "elements": "str", "default": []},
    }

    def act(self, found, given):
        return cluster.verify(found, hosts=self.of_hosts(given), reports=given["reports"], deep=given["deep"])
