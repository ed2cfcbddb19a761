# SPDX-License-Identifier: Apache-2.0
"""Documentation of `detect_drift`; the action plugin of that name does the work."""

from __future__ import annotations

DOCUMENTATION = r"""
---
module: detect_drift
short_description: Find what differs from cluster.yml
version_added: 0.3.0
author: The shardwright authors (@shardwright)
description:
  - Compares hosts and servers with cluster.yml, and fails if they differ. It changes nothing.
options:
  reports:
    description: Directory of the reports, on the control machine. Default is C(reports).
    type: path
extends_documentation_fragment:
  - shardwright.deploy.action
  - shardwright.deploy.action.run
"""

EXAMPLES = r"""
- name: Find what differs from cluster.yml
  shardwright.deploy.detect_drift:
    spec: inventories/staging/cluster.yml
  run_once: true
  any_errors_fatal: true
"""

RETURN = r"""
verdict:
  description: C(proved), C(not-proved) or C(done).
  returned: when not in check mode
  type: str
findings:
  description: What was verified, each with code, severity, subject and message.
  returned: after a verification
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
