---
argument_specs:
  main:
    short_description: Deploys a new cluster with the data of a backup
    description:
      - Runs C(shardwright restore) once, on the control machine. It reaches the hosts as cluster.yml says.
    author: The shardwright authors
    options:
      restore_spec:
        description: Path of cluster.yml on the control machine. The inventory plugin C(shardwright.deploy.spec) sets it.
        type: path
        required: true
      restore_from:
        description: Directory of the backups, or one backup, on the control machine.
        type: path
        required: true
      restore_options:
        description: More arguments of C(shardwright restore).
        type: list
        elements: str
        default: []
