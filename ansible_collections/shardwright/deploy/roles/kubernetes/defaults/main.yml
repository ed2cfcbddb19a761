---
# Path of cluster.yml on the control machine.
kubernetes_spec: "{{ shardwright_spec | default('') }}"

# Hazards that you allow in addition to shardwright_allow, such as takes-over-fields.
kubernetes_allow: []

# Restart servers that need it for a new engine or setting, one after the other.
kubernetes_restart: "{{ shardwright_restart | default(true) }}"

# Directory of the reports and of the ledger, on the control machine.
kubernetes_reports: "{{ shardwright_reports | default('reports') }}"
