# SPDX-License-Identifier: Apache-2.0
"""Documentation of `inspect_host`; the action plugin of that name does the work."""

from __future__ import annotations

DOCUMENTATION = r"""
---
module: inspect_host
short_description: Check a host before anything is changed
version_added: 0.1.0
author: The shardwright authors (@shardwright)
description:
  - Reads the state of the host, and changes nothing. Fails if a deploy could not succeed there, for example because a port
    is taken, a disk is full, or another engine runs.
  - Use it as the first task of a play with C(any_errors_fatal). Then no host is changed if one of them fails. For the same
    reason, it refuses plays with C(serial), and strategies in which hosts do not wait for each other.
options:
  stages:
    description:
      - What later tasks will configure. If they configure nothing, no hazard needs your consent.
  allow:
    description: Hazards that you allow, here and later in the play.
  lock:
    description:
      - Take the cluster's lock, and keep it until the play ends. Use it in plays that change something. Fails if another
        run has the lock.
    type: bool
    default: false
  reports:
    description: Directory of the reports. Fails if the play could not write them.
    type: path
extends_documentation_fragment:
  - shardwright.deploy.action
  - shardwright.deploy.action.host
  - shardwright.deploy.action.stages
  - shardwright.deploy.action.allow
attributes:
  check_mode:
    support: full
    description: It changes nothing.
  diff_mode:
    support: none
    description: It changes nothing.
"""

EXAMPLES = r"""
- name: Look at the host
  shardwright.deploy.inspect_host:
    spec: inventories/staging/cluster.yml
  register: host_looked
"""

RETURN = r"""
wanted:
  description: What must be done, in words, by stage.
  returned: success
  type: dict
  sample: {"files": ["write /etc/shardwright/cache/6379.conf"]}
starts:
  description: How each running server was started.
  returned: success
  type: dict
deferred:
  description: Servers whose persistence will change live, before their configuration file.
  returned: success
  type: list
old_servers:
  description: Servers that a deploy would take over. M(shardwright.deploy.save_nodes_conf) fails if one is left.
  returned: success
  type: list
changes_used_mounts:
  description: Whether a mount is to change that has files of deployed servers.
  returned: success
  type: bool
notes:
  description: Warnings, as code and text.
  returned: success
  type: list
clock:
  description: Seconds that the host's clock is ahead of this machine's, and the possible error.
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
