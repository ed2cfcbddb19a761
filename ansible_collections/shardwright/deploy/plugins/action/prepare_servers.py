# SPDX-License-Identifier: Apache-2.0
"""Lets running servers take a new password; see plugins/modules/prepare_servers.py."""

from __future__ import annotations

import os

from ansible.utils.display import Display
from ansible_collections.shardwright.deploy.plugins.plugin_utils.acting import Acting, cluster


class ActionModule(Acting):
    """`shardwright.frontends.ansible.cluster.admit`."""

    OPTIONS = {
        "spec": {"type": "path", "required": True},
        "allow": {"type": "list", "elements": "str", "default": []},
        "results": {"type": "list", "elements": "str", "default": []},
    }

    def act(self, given, task_vars):
        return cluster.admit(
            given["spec"],
            hosts=self.of_hosts(given, task_vars),
            allow=given["allow"],
            check=self._task.check_mode,
            play=os.getppid(),
            say=Display().display,
        )
