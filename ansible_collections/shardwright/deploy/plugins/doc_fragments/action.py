# SPDX-License-Identifier: Apache-2.0
"""What the documentation of several modules has in common. A module repeats only what it says otherwise."""

from __future__ import annotations


class ModuleDocFragment:
    """For every module, the bare name: `shardwright.deploy.action`; the others by a suffix, such as `.host`."""

    DOCUMENTATION = r"""
options:
  spec:
    description:
      - Path of cluster.yml on the control machine, or a mapping with the same fields.
      - Default is the variable C(shardwright_spec).
    type: raw
requirements:
  - the Python package shardwright, in the environment of ansible-core. Hosts need no Python
"""

    HOST = r"""
options:
  host:
    description: Name of the host in cluster.yml. Default is the variable C(shardwright_host), or else the inventory's name.
    type: str
"""

    STAGES = r"""
options:
  stages:
    description: What to configure. Stages always run in the order listed here.
    type: list
    elements: str
    choices: [engine, mounts, ownership, firewall, files, kernel, services, identities]
    default: [engine, mounts, ownership, firewall, files, kernel, services, identities]
"""

    ALLOW = r"""
options:
  allow:
    description: Hazards that you allow, by name, in addition to those in the variable C(shardwright_allow).
    type: list
    elements: str
    default: []
"""

    RECORD = r"""
options:
  results:
    description:
      - Names of the variables with the results of M(shardwright.deploy.inspect_host) and
        M(shardwright.deploy.configure_host) on each host, for the report.
    type: list
    elements: str
    default: []
  reports:
    description: Directory of the reports and of the ledger of all runs, on the control machine.
    type: path
    default: reports
"""

    RUN = r"""
options: {}
notes:
  - Use it with C(run_once) and C(any_errors_fatal). It works on all hosts of the play that belong to the cluster, through
    their own connection and become settings, and leaves other hosts alone.
  - An option that you leave out is taken from the variable C(shardwright_<option>).
    The hosts of the cluster must agree on it.
    C(keep) of a prune and C(start_over) of a restore are C(shardwright_prune_keep) and C(shardwright_restore_start_over).
attributes:
  check_mode:
    support: full
    description: Changes nothing. Fails on each refusal that the run would meet, as far as that can be known.
  diff_mode:
    support: full
    description: Shows the plan, and how files differ, except for files with secrets.
"""
