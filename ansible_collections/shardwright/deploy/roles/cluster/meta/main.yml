---
galaxy_info:
  role_name: cluster
  namespace: shardwright
  author: The shardwright authors
  description: Forms a Redis or Valkey cluster of running servers, and proves it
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
