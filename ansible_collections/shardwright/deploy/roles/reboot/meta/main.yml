---
galaxy_info:
  role_name: reboot
  namespace: shardwright
  author: The shardwright authors
  description: Patch and reboot the hosts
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
