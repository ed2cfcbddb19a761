---
# The module reads the variables shardwright_* itself. Its arguments here add their older names.
- name: Back up a cluster # noqa: run-once[task]
  shardwright.deploy.backup_cluster:
    spec: "{{ backup_spec }}"
    to: "{{ shardwright_to | default(backup_to) | default(omit) }}"
    arguments: "{{ backup_options }}"
  run_once: true
  any_errors_fatal: true
  register: backup_result
