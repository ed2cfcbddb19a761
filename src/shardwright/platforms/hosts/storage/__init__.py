"""NFS mounts and exports of hosts, and whether a directory is good enough for data. Pure."""
