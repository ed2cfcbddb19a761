---
argument_specs:
  main:
    short_description: Patch and reboot the hosts
    description:
      - Hands over the primaries of one host at a time, runs your command there, reboots it, and waits for its replicas.
    author: The shardwright authors
    options:
      shardwright_spec:
        description: Path of cluster.yml on the control machine, or a mapping with its fields.
        type: raw
      shardwright_allow:
        description: Hazards that you allow, by name. The error message tells you the name.
        type: list
        elements: str
      shardwright_run:
        description: Shell command to run as root on each host, before its reboot.
        type: str
      shardwright_if_needed:
        description: Reboot only hosts whose system asks for it.
        type: bool
      shardwright_run_wait:
        description: Seconds to wait for the command on one host. Default is 3600.
        type: int
      shardwright_boot_wait:
        description: Seconds to wait for a host to come back. Default is 900.
        type: int
      shardwright_start_over:
        description: Do all hosts again, even those that an interrupted run has finished.
        type: bool
      shardwright_reports:
        description: Directory of the reports, on the control machine. Default is C(reports).
        type: path
