---
- name: Look at the hosts before anything is mounted
  shardwright.deploy.inspect_host:
    stages: [mounts]
    lock: true
    reports: "{{ shardwright_reports | default(omit) }}"
  any_errors_fatal: true
  register: storage_looked

# Ansible evaluates `when` of a task with run_once only for the first host. An include evaluates it for each host.
- name: Check the whole edit before mounts of deployed servers change
  ansible.builtin.include_tasks: once.yml
  when: storage_looked.changes_used_mounts | default(false)

- name: Mount storage
  shardwright.deploy.configure_host:
    stages: [mounts]
    looked: "{{ storage_looked }}"
  any_errors_fatal: true
  register: storage_mounted
