---
# Path of cluster.yml on the control machine.
kubernetes_spec: "{{ shardwright_spec }}"

# Hazards that you allow, by name, such as takes-over-fields.
kubernetes_allow: []

# Restart servers that need it for a new engine or setting, one after the other.
kubernetes_restart: true

# Directory of the reports and of the ledger, on the control machine.
kubernetes_reports: reports
