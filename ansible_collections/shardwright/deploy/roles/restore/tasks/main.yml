---
# The module reads the variables shardwright_* itself. Its arguments here add their older names.
- name: Restore a cluster from a backup # noqa: run-once[task]
  shardwright.deploy.restore_cluster:
    spec: "{{ restore_spec }}"
    from_backup: "{{ shardwright_from_backup | default(restore_from) | default(omit) }}"
    arguments: "{{ restore_options }}"
  run_once: true
  any_errors_fatal: true
  register: restore_result
