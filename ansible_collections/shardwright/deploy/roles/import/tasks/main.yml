---
# The module reads the variables shardwright_* itself.
- name: Import data # noqa: run-once[task]
  shardwright.deploy.import_data:
  run_once: true
  any_errors_fatal: true
  register: import_result
