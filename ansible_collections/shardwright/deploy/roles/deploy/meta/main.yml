---
galaxy_info:
  role_name: deploy
  namespace: shardwright
  author: The shardwright authors
  description: Deploy a cluster and prove it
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
