---
argument_specs:
  main:
    short_description: Remove a cluster
    description:
      - Stops the servers, and removes their services and configuration. The data stays, unless you confirm its deletion.
    author: The shardwright authors
    options:
      shardwright_spec:
        description: Path of cluster.yml on the control machine, or a mapping with its fields.
        type: raw
      shardwright_allow:
        description: Hazards that you allow, by name. The error message tells you the name.
        type: list
        elements: str
      shardwright_confirm_data:
        description: The cluster's name, to delete its data, too.
        type: str
      shardwright_reports:
        description: Directory of the reports, on the control machine. Default is C(reports).
        type: path
