---
galaxy_info:
  role_name: backup
  namespace: shardwright
  author: The shardwright authors
  description: Copies a snapshot of every shard to the control machine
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
