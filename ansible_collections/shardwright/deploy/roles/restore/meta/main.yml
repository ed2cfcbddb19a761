---
galaxy_info:
  role_name: restore
  namespace: shardwright
  author: The shardwright authors
  description: Deploys a new cluster with the data of a backup
  license: Apache-2.0
  min_ansible_version: "2.19"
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
