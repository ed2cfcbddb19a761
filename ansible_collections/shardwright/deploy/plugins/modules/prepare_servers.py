# SPDX-License-Identifier: Apache-2.0
"""Documentation of `prepare_servers`; the action plugin of that name does the work."""

from __future__ import annotations

DOCUMENTATION = r"""
---
module: prepare_servers
short_description: Check changed settings, and add a new password to running servers
version_added: 0.1.0
author: The shardwright authors (@shardwright)
description:
  - Run it once in a play, after M(shardwright.deploy.inspect_host) and before M(shardwright.deploy.configure_host).
  - It looks at the inspected hosts together, and refuses what a whole deploy would refuse before it writes a file.
  - If servers are down, it makes sure that the newest copy of each shard will lead.
  - If the password in cluster.yml is new, the running servers accept it from then on, beside the old one.
  - The play ends if changed settings would delete keys, refuse writes or disconnect clients, unless O(allow) names that
    hazard.
  - If O(allow) lacks a hazard of the restarts or moves, it warns, and postpones the changes of the hosts.
    M(shardwright.deploy.configure_host) then leaves them to M(shardwright.deploy.form_cluster).
options:
  before_mounts:
    description:
      - Only check. If the deploy would be refused, warn, and postpone the changes of mounts that deployed servers use.
      - They are then made together with the files.
    type: bool
    default: false
  restart:
    description: Whether M(shardwright.deploy.form_cluster) will restart servers.
    type: bool
    default: true
  results:
    description: Names of the variables with the results of M(shardwright.deploy.inspect_host) on each host.
    type: list
    elements: str
    default: []
extends_documentation_fragment:
  - shardwright.deploy.action
  - shardwright.deploy.action.allow
attributes:
  check_mode:
    support: full
    description: It only checks the hosts. The plan of M(shardwright.deploy.form_cluster) shows what would change.
  diff_mode:
    support: none
    description: Passwords are not shown.
"""

EXAMPLES = r"""
- name: Check settings and add the password
  shardwright.deploy.prepare_servers:
    spec: inventories/staging/cluster.yml
    results: [host_looked]
  run_once: true
"""

RETURN = r"""
steps:
  description: The steps that the servers accepted.
  returned: success
  type: list
"""
