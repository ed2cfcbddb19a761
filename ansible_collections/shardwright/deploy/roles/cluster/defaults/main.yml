---
# Variables with the results of the other roles, for the report.
cluster_results: [storage_mounted, host_looked, host_prepared, host_started]
