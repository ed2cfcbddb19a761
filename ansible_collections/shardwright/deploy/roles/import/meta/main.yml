---
galaxy_info:
  role_name: import
  namespace: shardwright
  author: The shardwright authors
  description: Copies the data of other servers into a deployment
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
