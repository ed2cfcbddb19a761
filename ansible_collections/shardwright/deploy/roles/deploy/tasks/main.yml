---
# The module reads the variables shardwright_* itself. Its arguments here add their older names.
- name: Deploy a cluster and prove it # noqa: run-once[task]
  shardwright.deploy.deploy_cluster:
    spec: "{{ cluster_spec | default(host_spec) | default(omit) }}"
    allow: "{{ [cluster_allow | default([]), host_allow | default([])] | flatten }}"
    restart: "{{ shardwright_restart | default(cluster_restart) | default(omit) }}"
    reports: "{{ shardwright_reports | default(cluster_reports) | default(omit) }}"
    apt_lock_wait: "{{ shardwright_apt_lock_wait | default(host_apt_lock_wait) | default(omit) }}"
  run_once: true
  any_errors_fatal: true
  register: deploy_result
