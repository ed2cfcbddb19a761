# SPDX-License-Identifier: Apache-2.0
"""Documentation of `import_data`; the action plugin of that name does the work."""

from __future__ import annotations

DOCUMENTATION = r"""
---
module: import_data
short_description: Import data
version_added: 0.3.0
author: The shardwright authors (@shardwright)
description:
  - Copies the data of other servers into a deployment that runs, and compares every key.
options:
  sources:
    description: RDB files or directories of them on the control machine, or one URL of running servers.
    type: raw
  allow:
    description: Hazards that you allow, by name. The error message tells you the name.
    type: list
    elements: str
  server:
    description: Server program on the control machine that reads the data, if the bundled one does not.
    type: path
  bandwidth:
    description: Limit for the data that is copied, in bytes per second, such as C(50mb).
    type: str
  cut_over:
    description: Fence the running source, copy the rest, and prove that both are equal.
    type: bool
  lift_fence:
    description: Only let the source take writes again.
    type: bool
  writers_stopped:
    description: Nobody writes to the source, so copy by SCAN, without replication.
    type: bool
  follow:
    description: Seconds to follow a running source while waiting for the cut-over. Default is a week.
    type: int
  source_password_file:
    description: File with the source's password, on the control machine.
    type: path
  sentinel_password_file:
    description: File with the password of its Sentinels, if they have their own.
    type: path
  source_ca:
    description: CA of the source's certificates. Default is those of the control machine.
    type: path
  source_cert:
    description: Client certificate for the source.
    type: path
  source_key:
    description: Its key, unless that is in the same file.
    type: path
  reports:
    description: Directory of the reports, on the control machine. Default is C(reports).
    type: path
extends_documentation_fragment:
  - shardwright.deploy.action
  - shardwright.deploy.action.run
"""

EXAMPLES = r"""
- name: Import data
  shardwright.deploy.import_data:
    spec: inventories/staging/cluster.yml
    sources: [shard-1.rdb, shard-2.rdb]
  run_once: true
  any_errors_fatal: true
"""

RETURN = r"""
steps:
  description: The steps on the servers that were done.
  returned: success
  type: list
stdout_lines:
  description: What the command line would print at the end, such as the number of keys.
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
