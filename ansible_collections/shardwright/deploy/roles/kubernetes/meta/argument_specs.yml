---
argument_specs:
  main:
    short_description: Deploys to Kubernetes, and proves the result
    description:
      - Runs once, on the control machine. Fails if the cluster is not proved. In check mode, it shows the plan.
    author: The shardwright authors
    options:
      shardwright_spec:
        description: Path of cluster.yml on the control machine, or a mapping with its fields.
        type: raw
      shardwright_allow:
        description: Hazards that you allow, by name. The error message tells you the name.
        type: list
        elements: str
      shardwright_restart:
        description: Whether to restart servers that need it, one after the other. Default is true.
        type: bool
      shardwright_reports:
        description: Directory of the reports, on the control machine. Default is C(reports).
        type: path
