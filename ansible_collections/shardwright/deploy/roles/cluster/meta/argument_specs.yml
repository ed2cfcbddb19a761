---
argument_specs:
  main:
    short_description: Forms the cluster of running servers, and proves it
    description:
      - Runs once, on the control machine. Fails if the cluster is not proved. In check mode, it shows the plan.
    author: The shardwright authors
    options:
      cluster_spec:
        description: Path of cluster.yml on the control machine, or a mapping. Default is C(shardwright_spec).
        type: raw
      cluster_allow:
        description: Hazards that you allow, by name. The error message tells you the name.
        type: list
        elements: str
        default: []
      cluster_restart:
        description: Restart servers that need it for a new engine or setting, one after the other.
        type: bool
        default: true
      cluster_reports:
        description: Directory of the reports and of the ledger, on the control machine.
        type: path
        default: reports
      cluster_results:
        description: Names of the variables with the results of the other roles, for the report.
        type: list
        elements: str
        default: [storage_mounted, host_looked, host_prepared, host_started]
