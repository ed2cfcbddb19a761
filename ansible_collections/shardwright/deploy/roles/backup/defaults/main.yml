---
# Path of cluster.yml on the control machine. The inventory plugin shardwright.deploy.spec sets it.
backup_spec: "{{ shardwright_spec }}"
# More arguments of `shardwright backup`.
backup_options: []
