---
- name: Export the NFS directories of cluster.yml
  hosts: all
  gather_facts: false
  become: true
  roles:
    - role: shardwright.deploy.nfs_server
