---
# The module reads the variables shardwright_* itself.
- name: Remove a cluster # noqa: run-once[task]
  shardwright.deploy.remove_cluster:
  run_once: true
  any_errors_fatal: true
  register: remove_result
