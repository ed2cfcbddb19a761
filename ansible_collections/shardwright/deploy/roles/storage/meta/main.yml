---
galaxy_info:
  role_name: storage
  namespace: shardwright
  author: The shardwright authors
  description: Mounts the file systems of cluster.yml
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
