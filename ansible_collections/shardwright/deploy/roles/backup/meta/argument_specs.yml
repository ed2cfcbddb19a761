---
argument_specs:
  main:
    short_description: Back up a cluster
    description:
      - Copies a snapshot of every shard to the control machine. Clients can go on writing.
    author: The shardwright authors
    options:
      shardwright_spec:
        description: Path of cluster.yml on the control machine, or a mapping with its fields.
        type: raw
      shardwright_to:
        description: Directory of the backups. Default is C(backup.to) in cluster.yml.
        type: path
      shardwright_keep:
        description: Then delete all but this many of the newest backups.
        type: int
      shardwright_resume:
        description: Complete the last backup, if it was interrupted.
        type: bool
      shardwright_recipients:
        description: Encrypt with age for the public keys in this file.
        type: path
      shardwright_signing_key:
        description: Sign the manifest with this private ssh key.
        type: path
      shardwright_group:
        description: Let this group read the backup.
        type: str
      shardwright_copy_to:
        description: Then copy it to C(restic:REPOSITORY) or C(rclone:REMOTE:PATH).
        type: str
      shardwright_via:
        description: This host makes the copy.
        type: str
      shardwright_keep_copies:
        description: How many copies of restic or rclone stay. Default is all.
        type: int
      shardwright_partial:
        description: If shards are down, back up the others, as a partial backup.
        type: bool
      shardwright_bandwidth:
        description: Limit for the data that is moved, in bytes per second, such as C(50mb).
        type: str
      shardwright_server:
        description: Server program on the control machine that reads snapshots. Default is the bundled one.
        type: path
      shardwright_reports:
        description: Directory of the reports, on the control machine. Default is C(reports).
        type: path
      backup_spec:
        description: Older name of C(shardwright_spec).
        type: raw
      backup_to:
        description: Older name of C(shardwright_to).
        type: path
      backup_options:
        description: More options, as arguments of C(shardwright backup).
        type: list
        elements: str
        default: []
