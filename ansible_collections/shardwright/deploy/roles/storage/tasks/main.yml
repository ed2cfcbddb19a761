---
- name: Look at the hosts before anything is mounted
  shardwright.deploy.inspect_host:
    spec: "{{ storage_spec }}"
    stages: [mounts]
    allow: "{{ cluster_allow | default([]) }}"
    lock: true
    reports: "{{ shardwright_reports | default(cluster_reports) | default(omit) }}"
  any_errors_fatal: true
  register: storage_looked

# Ansible evaluates `when` of a task with run_once only for the first host. An include evaluates it for each host.
- name: Check the whole edit before mounts of deployed servers change
  ansible.builtin.include_tasks: once.yml
  when: storage_looked.changes_used_mounts | default(false)

- name: Mount storage
  shardwright.deploy.configure_host:
    spec: "{{ storage_spec }}"
    stages: [mounts]
    looked: "{{ storage_looked }}"
    allow: "{{ cluster_allow | default([]) }}"
  any_errors_fatal: true
  register: storage_mounted
