# SPDX-License-Identifier: Apache-2.0
"""Documentation of `backup_cluster`; the action plugin of that name does the work."""

from __future__ import annotations

DOCUMENTATION = r"""
---
module: backup_cluster
short_description: Back up a cluster
version_added: 0.3.0
author: The shardwright authors (@shardwright)
description:
  - Copies a snapshot of every shard to the control machine. Clients can go on writing.
options:
  to:
    description: Directory of the backups. Default is C(backup.to) in cluster.yml.
    type: path
  keep:
    description: Then delete all but this many of the newest backups.
    type: int
  resume:
    description: Complete the last backup, if it was interrupted.
    type: bool
  recipients:
    description: Encrypt with age for the public keys in this file.
    type: path
  signing_key:
    description: Sign the manifest with this private ssh key.
    type: path
  group:
    description: Let this group read the backup.
    type: str
  copy_to:
    description: Then copy it to C(restic:REPOSITORY) or C(rclone:REMOTE:PATH).
    type: str
  via:
    description: This host makes the copy.
    type: str
  keep_copies:
    description: How many copies of restic or rclone stay. Default is all.
    type: int
  partial:
    description: If shards are down, back up the others, as a partial backup.
    type: bool
  bandwidth:
    description: Limit for the data that is moved, in bytes per second, such as C(50mb).
    type: str
  server:
    description: Server program on the control machine that reads snapshots. Default is the bundled one.
    type: path
  reports:
    description: Directory of the reports, on the control machine. Default is C(reports).
    type: path
  arguments:
    description: More options, as arguments of C(shardwright backup).
    type: list
    elements: str
extends_documentation_fragment:
  - shardwright.deploy.action
  - shardwright.deploy.action.run
"""

EXAMPLES = r"""
- name: Back up a cluster
  shardwright.deploy.backup_cluster:
    spec: inventories/staging/cluster.yml
    to: /backups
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
