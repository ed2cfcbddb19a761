# SPDX-License-Identifier: Apache-2.0
"""Documentation of `deploy_cluster`; the action plugin of that name does the work."""

from __future__ import annotations

DOCUMENTATION = r"""
---
module: deploy_cluster
short_description: Deploy a cluster and prove it
version_added: 0.3.0
author: The shardwright authors (@shardwright)
description:
  - Installs, configures and starts the servers on all hosts, forms or changes the cluster, and verifies it.
  - It harms neither data nor clients, unless you allow that hazard by name.
options:
  out:
    description: In check mode, save the plan to this file.
    type: path
extends_documentation_fragment:
  - shardwright.deploy.action
  - shardwright.deploy.action.run
  - shardwright.deploy.action.deploy
"""

EXAMPLES = r"""
- name: Deploy a cluster and prove it
  shardwright.deploy.deploy_cluster:
    spec: inventories/staging/cluster.yml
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
findings:
  description: What was verified, each with code, severity, subject and message.
  returned: after a verification
  type: list
hazards:
  description: The hazards of the plan, each with code, subject and message.
  returned: in check mode, if the servers run
  type: list
fingerprint:
  description: Identifies the plan.
  returned: in check mode, if the servers run
  type: str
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
