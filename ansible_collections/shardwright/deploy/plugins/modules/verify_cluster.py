# SPDX-License-Identifier: Apache-2.0
"""Documentation of `verify_cluster`; the action plugin of that name does the work."""

from __future__ import annotations

DOCUMENTATION = r"""
---
module: verify_cluster
short_description: Prove a cluster again
version_added: 0.1.0
author: The shardwright authors (@shardwright)
description:
  - Run it once in a play. It asks every node whether all 16,384 slots are served, and fails if they are not.
  - It writes and deletes one test key in each shard, and changes nothing else.
options:
  deep:
    description: Also compare every key of each replica with its primary.
    type: bool
    default: false
    version_added: 0.3.0
extends_documentation_fragment:
  - shardwright.deploy.action
  - shardwright.deploy.action.record
attributes:
  check_mode:
    support: none
    description: The test keys are written in check mode, too. To write none, set C(canary) to false in cluster.yml.
  diff_mode:
    support: none
    description: It changes nothing.
"""

EXAMPLES = r"""
- name: Prove the cluster again
  shardwright.deploy.verify_cluster:
    spec: inventories/staging/cluster.yml
  run_once: true
"""

RETURN = r"""
verdict:
  description: C(proved) or C(not-proved).
  returned: always
  type: str
findings:
  description: What was verified, each with code, severity, subject and message.
  returned: always
  type: list
report:
  description: Path of the report.
  returned: always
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
