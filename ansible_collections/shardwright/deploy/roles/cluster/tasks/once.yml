---
- name: Form and verify the cluster # noqa: run-once[task]
  shardwright.deploy.form_cluster:
    spec: "{{ cluster_spec }}"
    allow: "{{ cluster_allow }}"
    admitted: "{{ (host_admitted | default({})).steps | default([]) }}"
    apt_lock_wait: "{{ shardwright_apt_lock_wait | default(host_apt_lock_wait) | default(120) }}"
    restart: "{{ shardwright_restart | default(cluster_restart) }}"
    reports: "{{ shardwright_reports | default(cluster_reports) }}"
    results: "{{ cluster_results }}"
  run_once: true
  register: cluster_formed
