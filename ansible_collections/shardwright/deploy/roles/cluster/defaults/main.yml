---
# Path of cluster.yml on the control machine. The inventory plugin shardwright.deploy.spec sets it.
cluster_spec: "{{ shardwright_spec | default('') }}"

# Hazards that you allow in addition to shardwright_allow, such as resets-nonempty-node.
cluster_allow: []

# Restart servers that need it for a new engine or setting, one after the other.
cluster_restart: "{{ shardwright_restart | default(true) }}"

# Directory of the reports and of the ledger, on the control machine.
cluster_reports: "{{ shardwright_reports | default('reports') }}"

# Variables with the results of the other roles, for the report.
cluster_results: [storage_mounted, host_looked, host_prepared, host_started]
