# SPDX-License-Identifier: Apache-2.0
"""Documentation of `configure_host`; the action plugin of that name does the work."""

from __future__ import annotations

DOCUMENTATION = r"""
---
module: configure_host
short_description: Configure a host as cluster.yml says
version_added: 0.1.0
author: The shardwright authors (@shardwright)
description:
  - Installs the engine, mounts file systems, creates the user and directories, writes files, changes kernel settings and
    starts servers.
  - It never stops or restarts a running server, and never touches data.
options:
  looked:
    description:
      - Result of M(shardwright.deploy.inspect_host) in this play.
      - It saves a connection to hosts that need no change.
    type: dict
  settled:
    description:
      - Also write C(appendonly) into the configuration files. Use it only after M(shardwright.deploy.form_cluster).
      - It needs O(looked). Without that, it changes nothing.
    type: bool
    default: false
  apt_lock_wait:
    description: Seconds to wait for another process that installs packages.
    type: int
    default: 120
extends_documentation_fragment:
  - shardwright.deploy.action
  - shardwright.deploy.action.host
  - shardwright.deploy.action.stages
  - shardwright.deploy.action.allow
attributes:
  check_mode:
    support: full
    description: RV(done) lists what would be done.
  diff_mode:
    support: full
    description: Shows how files differ, except for files with secrets. Other changes are described in words.
"""

EXAMPLES = r"""
- name: Configure the host
  shardwright.deploy.configure_host:
    spec: inventories/staging/cluster.yml
    stages: [engine, ownership, firewall, files, kernel]
"""

RETURN = r"""
done:
  description: What was done, in words. In check mode, what would be done.
  returned: success
  type: list
code:
  description: Code of the error. C(shardwright explain CODE) explains it.
  returned: failure
  type: str
hint:
  description: What to do about the error.
  returned: failure
  type: str
"""
