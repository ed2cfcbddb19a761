---
# The module reads the variables shardwright_* itself.
- name: Find what differs from cluster.yml # noqa: run-once[task]
  shardwright.deploy.detect_drift:
  run_once: true
  any_errors_fatal: true
  register: drift_result
