# SPDX-License-Identifier: Apache-2.0
"""Documentation of `reboot_hosts`; the action plugin of that name does the work."""

from __future__ import annotations

DOCUMENTATION = r"""
---
module: reboot_hosts
short_description: Patch and reboot the hosts
version_added: 0.3.0
author: The shardwright authors (@shardwright)
description:
  - Hands over the primaries of one host at a time, runs your command there, reboots it, and waits for its replicas.
options:
  allow:
    description: Hazards that you allow, by name. The error message tells you the name.
    type: list
    elements: str
  run:
    description: Shell command to run as root on each host, before its reboot.
    type: str
  if_needed:
    description: Reboot only hosts whose system asks for it.
    type: bool
  run_wait:
    description: Seconds to wait for the command on one host. Default is 3600.
    type: int
  boot_wait:
    description: Seconds to wait for a host to come back. Default is 900.
    type: int
  start_over:
    description: Do all hosts again, even those that an interrupted run has finished.
    type: bool
  reports:
    description: Directory of the reports, on the control machine. Default is C(reports).
    type: path
extends_documentation_fragment:
  - shardwright.deploy.action
  - shardwright.deploy.action.run
"""

EXAMPLES = r"""
- name: Patch and reboot the hosts
  shardwright.deploy.reboot_hosts:
    spec: inventories/staging/cluster.yml
    run: apt-get update; apt-get -y upgrade
    if_needed: true
  run_once: true
  any_errors_fatal: true
"""

RETURN = r"""
verdict:
  description: C(proved) or C(not-proved).
  returned: when not in check mode
  type: str
steps:
  description: The steps on the servers that were done.
  returned: success
  type: list
done:
  description: The changes on hosts.
  returned: success
  type: list
stdout_lines:
  description: What the command line would print at the end. In check mode, what would be done on each host.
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
