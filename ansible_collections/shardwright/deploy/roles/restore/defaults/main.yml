---
# Path of cluster.yml on the control machine. The inventory plugin shardwright.deploy.spec sets it.
restore_spec: "{{ shardwright_spec }}"
# More arguments of `shardwright restore`.
restore_options: []
