---
galaxy_info:
  role_name: kubernetes
  namespace: shardwright
  author: The shardwright authors
  description: Deploys to Kubernetes, and proves the result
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
