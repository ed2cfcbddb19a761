---
# Pods to a proved cluster, for a cluster.yml with  platform: kubernetes
# ansible-playbook shardwright.deploy.kubernetes -e shardwright_spec=inventories/<env>/cluster.yml
- name: Pods to a proved cluster
  hosts: localhost
  connection: local
  gather_facts: false
  roles:
    - role: shardwright.deploy.kubernetes
