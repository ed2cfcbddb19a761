---
argument_specs:
  main:
    short_description: Find what differs from cluster.yml
    description:
      - Compares hosts and servers with cluster.yml, and fails if they differ. It changes nothing.
    author: The shardwright authors
    options:
      shardwright_spec:
        description: Path of cluster.yml on the control machine, or a mapping with its fields.
        type: raw
      shardwright_reports:
        description: Directory of the reports, on the control machine. Default is C(reports).
        type: path
