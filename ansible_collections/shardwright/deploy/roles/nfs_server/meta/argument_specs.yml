---
argument_specs:
  main:
    short_description: Exports the NFS directories of cluster.yml to its hosts
    description:
      - Installs an NFS server on Debian, and exports each directory only to the hosts that mount it.
      - Never deletes a directory, and never changes one that exists.
    author: The shardwright authors
    options:
      shardwright_spec:
        description: Path of cluster.yml on the control machine, or a mapping with its fields.
        type: raw
      shardwright_nfs_server_name:
        description: This machine, as C(server) names it in cluster.yml. The default is its address for ssh.
        type: str
      shardwright_nfs_server_kind:
        description: The NFS server to install. Default is C(ganesha).
        type: str
        choices: [ganesha, kernel]
      shardwright_nfs_server_backup_clients:
        description: IP addresses of other machines that may mount the exports for backups.
        type: list
        elements: str
      nfs_server_spec:
        description: Short name of C(shardwright_spec).
        type: raw
      nfs_server_name:
        description: Short name of C(shardwright_nfs_server_name).
        type: str
      nfs_server_kind:
        description: Short name of C(shardwright_nfs_server_kind).
        type: str
        choices: [ganesha, kernel]
      nfs_server_backup_clients:
        description: Short name of C(shardwright_nfs_server_backup_clients).
        type: list
        elements: str
