# SPDX-License-Identifier: Apache-2.0
"""Documentation of `remove_cluster`; the action plugin of that name does the work."""

from __future__ import annotations

DOCUMENTATION = r"""
---
module: remove_cluster
short_description: Remove a cluster
version_added: 0.3.0
author: The shardwright authors (@shardwright)
description:
  - Stops the servers, and removes their services and configuration. The data stays, unless you confirm its deletion.
options:
  allow:
    description: Hazards that you allow, by name. The error message tells you the name.
    type: list
    elements: str
  confirm_data:
    description: The cluster's name, to delete its data, too.
    type: str
  reports:
    description: Directory of the reports, on the control machine. Default is C(reports).
    type: path
extends_documentation_fragment:
  - shardwright.deploy.action
  - shardwright.deploy.action.run
"""

EXAMPLES = r"""
- name: Remove a cluster
  shardwright.deploy.remove_cluster:
    spec: inventories/staging/cluster.yml
    allow: [stops-servers]
  run_once: true
  any_errors_fatal: true
"""

RETURN = r"""
verdict:
  description: C(proved), C(not-proved) or C(done).
  returned: when not in check mode
  type: str
steps:
  description: The steps on the servers that were done. In check mode, those that would be done.
  returned: success
  type: list
done:
  description: The changes on hosts or in Kubernetes. In check mode, those that would be made.
  returned: success
  type: list
stdout_lines:
  description: What the command line would print at the end, such as the folder of a backup.
  returned: success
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
