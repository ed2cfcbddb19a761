---
argument_specs:
  main:
    short_description: Deploys to Kubernetes, and proves the result
    description:
      - Runs once, on the control machine. Fails if the cluster is not proved. In check mode, it shows the plan.
    author: The shardwright authors
    options:
      kubernetes_spec:
        description: Path of cluster.yml on the control machine, or a mapping. Default is C(shardwright_spec).
        type: raw
      kubernetes_allow:
        description: Hazards that you allow, by name. The error that asks for one gives its name.
        type: list
        elements: str
        default: []
      kubernetes_restart:
        description: Restart servers that need it for a new engine or setting, one after the other.
        type: bool
        default: true
      kubernetes_reports:
        description: Directory of the reports and of the ledger, on the control machine.
        type: path
        default: reports
