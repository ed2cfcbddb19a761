---
# Path of cluster.yml on the control machine. The inventory plugin shardwright.deploy.spec sets it.
storage_spec: "{{ shardwright_spec | default('') }}"
