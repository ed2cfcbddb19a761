---
argument_specs:
  main:
    short_description: Mounts the file systems that cluster.yml names
    description:
      - Checks all hosts before it mounts anything. If one fails, the play ends for all.
      - Does nothing if cluster.yml has no mounts.
    author: The shardwright authors
    options:
      shardwright_spec:
        description: Path of cluster.yml on the control machine, or a mapping with its fields.
        type: raw
      shardwright_allow:
        description: Hazards that you allow, by name. The error message tells you the name.
        type: list
        elements: str
