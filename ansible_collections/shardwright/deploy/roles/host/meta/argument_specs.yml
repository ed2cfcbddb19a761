---
argument_specs:
  main:
    short_description: Engine, user, directories, files, kernel settings and servers of a host
    description:
      - Checks all hosts before it changes any of them. If one fails, the play ends for all.
      - Does not restart running servers. The role C(cluster) does that.
    author: The shardwright authors
    options:
      host_spec:
        description: Path of cluster.yml on the control machine, or a mapping. Default is C(shardwright_spec).
        type: raw
      host_apt_lock_wait:
        description: Seconds to wait for another process that installs packages.
        type: int
        default: 120
      host_allow:
        description: Hazards that you allow, by name, such as C(restores-identity).
        type: list
        elements: str
        default: "{{ cluster_allow | default([]) }}"
