# SPDX-License-Identifier: Apache-2.0
"""Documentation of `form_cluster`; the action plugin of that name does the work."""

from __future__ import annotations

DOCUMENTATION = r"""
---
module: form_cluster
short_description: Form the cluster and prove it
version_added: 0.1.0
author: The shardwright authors (@shardwright)
description:
  - Run it once in a play. It forms or changes the cluster as cluster.yml says, and asks every node whether all 16,384 slots
    are served.
  - It runs on the control machine, which must reach the servers.
  - It harms neither data nor clients, unless O(allow) names that hazard.
  - It first makes the changes of the hosts that M(shardwright.deploy.prepare_servers) has postponed.
options:
  admitted:
    description: Steps from the result of M(shardwright.deploy.prepare_servers), for the report.
    type: list
    elements: str
    default: []
  apt_lock_wait:
    description: Seconds that postponed changes wait for another process that installs packages.
    type: int
    default: 120
  restart:
    description: Restart servers that need it for a new engine or setting, one after the other.
    type: bool
    default: true
extends_documentation_fragment:
  - shardwright.deploy.action
  - shardwright.deploy.action.allow
  - shardwright.deploy.action.record
attributes:
  check_mode:
    support: full
    description: Makes a plan, and changes nothing.
  diff_mode:
    support: full
    description: Shows the plan.
"""

EXAMPLES = r"""
- name: Form and verify the cluster
  shardwright.deploy.form_cluster:
    spec: inventories/staging/cluster.yml
  run_once: true
"""

RETURN = r"""
verdict:
  description: C(proved), C(partial) or C(not-proved).
  returned: when not in check mode
  type: str
steps:
  description: The steps on the cluster that were done. In check mode, those that would be done.
  returned: success
  type: list
findings:
  description: What was verified, each with code, severity, subject and message.
  returned: when not in check mode
  type: list
report:
  description: Path of the report.
  returned: when not in check mode
  type: str
code:
  description: Code of the error. C(shardwright explain CODE) explains it.
  returned: failure
  type: str
hint:
  description: What to do about the error.
  returned: failure
  type: str
"""
