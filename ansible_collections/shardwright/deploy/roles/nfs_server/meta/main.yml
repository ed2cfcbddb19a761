---
galaxy_info:
  role_name: nfs_server
  namespace: shardwright
  author: The shardwright authors
  description: Exports the NFS directories of cluster.yml to its hosts
  license: Apache-2.0
  min_ansible_version: "2.22"
  platforms:
    - name: Debian
      versions:
        - bookworm
        - trixie
  galaxy_tags:
    - redis
    - valkey
    - cluster
dependencies: []
