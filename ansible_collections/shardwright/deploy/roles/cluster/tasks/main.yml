---
- name: Form and verify the cluster
  shardwright.deploy.form_cluster:
    spec: "{{ cluster_spec }}"
    allow: "{{ cluster_allow }}"
    admitted: "{{ (host_admitted | default({})).steps | default([]) }}"
    restart: "{{ shardwright_restart | default(cluster_restart) }}"
    reports: "{{ shardwright_reports | default(cluster_reports) }}"
    results: "{{ cluster_results }}"
  run_once: true
  register: cluster_formed

- name: Back up nodes.conf
  shardwright.deploy.save_nodes_conf:
    spec: "{{ cluster_spec }}"
    formed: "{{ cluster_formed }}"
    looked: "{{ host_looked | default({}) }}"
  any_errors_fatal: true
  when: not ansible_check_mode

- name: Finish the configuration of servers whose persistence changed live
  shardwright.deploy.configure_host:
    spec: "{{ cluster_spec }}"
    stages: [files]
    settled: true
    allow: "{{ cluster_allow }}"
    looked: "{{ host_looked | default({}) }}"
  any_errors_fatal: true
  when: not ansible_check_mode
