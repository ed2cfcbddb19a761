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
        description: RDB files or directories of them on the control machine, or one URL of running servers.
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
      shardwright_cut_over:
        description: Fence the running source, copy the rest, and prove that both are equal.
        type: bool
      shardwright_lift_fence:
        description: Only let the source take writes again.
        type: bool
      shardwright_writers_stopped:
        description: Nobody writes to the source, so copy by SCAN, without replication.
        type: bool
      shardwright_follow:
        description: Seconds to follow a running source while waiting for the cut-over. Default is a week.
        type: int
      shardwright_source_password_file:
        description: File with the source's password, on the control machine.
        type: path
      shardwright_sentinel_password_file:
        description: File with the password of its Sentinels, if they have their own.
        type: path
      shardwright_source_ca:
        description: CA of the source's certificates. Default is those of the control machine.
        type: path
      shardwright_source_cert:
        description: Client certificate for the source.
        type: path
      shardwright_source_key:
        description: Its key, unless that is in the same file.
        type: path
      shardwright_reports:
        description: Directory of the reports, on the control machine. Default is C(reports).
        type: path
