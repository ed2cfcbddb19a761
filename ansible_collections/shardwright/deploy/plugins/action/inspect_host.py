# SPDX-License-Identifier: Apache-2.0
"""Checks a host; see plugins/modules/inspect_host.py."""

from __future__ import annotations

from ansible_collections.shardwright.deploy.plugins.plugin_utils.acting import (
    STAGES,
    ActingOnHost,
    conditions,
    hosts,
    play_checks,
)


class ActionModule(ActingOnHost):
    """`shardwright.frontends.ansible.hosts.look`."""

    OPTIONS = {
        "host": {"type": "str"},
        "stages": {"type": "list", "elements": "str", "choices": list(STAGES), "default": list(STAGES)},
        "allow": {"type": "list", "elements": "str", "default": []},
        "reports": {"type": "path"},
        "lock": {"type": "bool", "default": False},
    }

    def work(self):
        if len(self.play.hosts) > 1 and self.play.is_inside_run_once():
            raise conditions.run_once_refused()
        return super().work()

    def act_on(self, found, host, given):
        writes = not self.play.check and (self.host == self.play.hosts[0] or found.leader() == self.host)
        self.check_play((given["reports"] or "") if writes else "")
        if given["stages"]:
            play_checks.refuse_other_options(self.play, self.host)
        return hosts.look(
            found, host, stages=given["stages"], allow=given["allow"], lock=bool(writes and given["lock"])
        )
