---
galaxy_info:
  role_name: drift
  namespace: shardwright
  author: The shardwright authors
  description: Find what differs from cluster.yml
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
