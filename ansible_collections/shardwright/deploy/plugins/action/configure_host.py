# SPDX-License-Identifier: Apache-2.0
"""Configures a host; see plugins/modules/configure_host.py."""

from __future__ import annotations

from ansible_collections.shardwright.deploy.plugins.plugin_utils.acting import STAGES, ActingOnHost, hosts


class ActionModule(ActingOnHost):
    """`shardwright.frontends.ansible.hosts.bring`."""

    OPTIONS = {
        "host": {"type": "str"},
        "stages": {"type": "list", "elements": "str", "choices": list(STAGES), "default": list(STAGES)},
        "looked": {"type": "dict"},
        "settled": {"type": "bool", "default": False},
        "allow": {"type": "list", "elements": "str", "default": []},
        "apt_lock_wait": {"type": "int", "default": 120},
    }

    def act_on(self, found, host, given):
        del given["host"]
        return hosts.bring(found, host, **given)
