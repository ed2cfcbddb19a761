---
argument_specs:
  main:
    short_description: Engine, user, directories, files, kernel settings and servers of a host
    description:
      - Checks all hosts before it changes any of them. If one fails, the play ends for all.
      - Does not restart running servers. The role C(cluster) does that.
    author: The shardwright authors
    options:
      shardwright_spec:
        description: Path of cluster.yml on the control machine, or a mapping with its fields.
        type: raw
      shardwright_apt_lock_wait:
        description: Seconds to wait for another process that installs packages. Default is 120.
        type: int
      shardwright_allow:
        description: Hazards that you allow, by name. The error message tells you the name.
        type: list
        elements: str
