---
argument_specs:
  main:
    short_description: Copies a snapshot of every shard to the control machine
    description:
      - Runs C(shardwright backup) once, on the control machine. It reaches the hosts as cluster.yml says.
    author: The shardwright authors
    options:
      backup_spec:
        description: Path of cluster.yml on the control machine. The inventory plugin C(shardwright.deploy.spec) sets it.
        type: path
        required: true
      backup_to:
        description: Directory of the backups on the control machine.
        type: path
        required: true
      backup_options:
        description: More arguments of C(shardwright backup).
        type: list
        elements: str
        default: []
