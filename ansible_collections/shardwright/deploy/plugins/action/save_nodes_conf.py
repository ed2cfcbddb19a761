# SPDX-License-Identifier: Apache-2.0
"""Saves copies of the servers' lists of nodes; see plugins/modules/save_nodes_conf.py."""

from __future__ import annotations

from ansible_collections.shardwright.deploy.plugins.plugin_utils.acting import ActingOnHost, hosts


class ActionModule(ActingOnHost):
    """`shardwright.frontends.ansible.hosts.keep`."""

    _supports_check_mode = False

    OPTIONS = {
        "host": {"type": "str"},
        "formed": {"type": "dict", "required": True},
        "looked": {"type": "dict"},
    }

    def act_on(self, found, host, given):
        return hosts.keep(found, host, formed=given["formed"], looked=given["looked"])
