# SPDX-License-Identifier: Apache-2.0
"""Looks at a host; see plugins/modules/inspect_host.py."""

from __future__ import annotations

import os
from pathlib import Path

from ansible_collections.shardwright.deploy.plugins.plugin_utils.acting import (
    STAGES,
    Acting,
    hosts,
    play_checks,
    play_lock,
)


class ActionModule(Acting):
    """`shardwright.frontends.ansible.hosts.look`."""

    OPTIONS = {
        "spec": {"type": "path", "required": True},
        "host": {"type": "str"},
        "stages": {"type": "list", "elements": "str", "choices": list(STAGES), "default": list(STAGES)},
        "allow": {"type": "list", "elements": "str", "default": []},
        "reports": {"type": "path"},
        "lock": {"type": "bool", "default": False},
    }

    def act(self, given, task_vars):
        play = task_vars["ansible_play_hosts"]
        writes = task_vars["inventory_hostname"] == play[0] and not self._task.check_mode
        play_checks.check_play(
            strategy=self.strategy(),
            batch=task_vars["ansible_play_batch"],
            hosts=play,
            allow=given["allow"],
            reports=(given["reports"] or "") if writes else "",
        )
        return hosts.look(
            given["spec"],
            self.name_of(given, task_vars),
            self.enter,
            stages=given["stages"],
            allow=given["allow"],
            lock=play_lock.taken(Path(given["spec"]).resolve(), os.getppid()) if given["lock"] and writes else None,
        )
