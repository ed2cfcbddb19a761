---
galaxy_info:
  role_name: host
  namespace: shardwright
  author: The shardwright authors
  description: Engine, user, directories, files, kernel settings and servers of a host, as cluster.yml says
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
