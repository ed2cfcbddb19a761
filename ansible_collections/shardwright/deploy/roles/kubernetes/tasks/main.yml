---
- name: Create the pods, form the cluster and verify it # noqa: run-once[task]
  shardwright.deploy.form_cluster:
    spec: "{{ kubernetes_spec }}"
    allow: "{{ kubernetes_allow }}"
    restart: "{{ kubernetes_restart }}"
    reports: "{{ kubernetes_reports }}"
  run_once: true
  register: kubernetes_formed
