---
argument_specs:
  main:
    short_description: Import data
    description:
      - Copies the data of other servers into a deployment that runs, and compares every key.
    author: The shardwright authors
    options:
      shardwright_spec:
        description: Path of cluster.yml on the control machine, or a mapping with its fields.
        type: raw
      shardwright_sources:
        description: An RDB file or a directory of them on the control machine, or a list of these.
        type: raw
      shardwright_allow:
        description: Hazards that you allow, by name. The error message tells you the name.
        type: list
        elements: str
      shardwright_server:
        description: Server program on the control machine that reads the data, if the bundled one does not.
        type: path
      shardwright_bandwidth:
        description: Limit for the data that is copied, in bytes per second, such as C(50mb).
        type: str
      shardwright_reports:
        description: Directory of the reports, on the control machine. Default is C(reports).
        type: path
