---
- name: Look at the hosts before anything is changed
  shardwright.deploy.inspect_host:
    lock: true
    reports: "{{ shardwright_reports | default(omit) }}"
  any_errors_fatal: true
  register: host_looked

# Ansible evaluates `when` of a task with run_once only for the first host. An include evaluates it for each host.
- name: Check changed settings, and add a new password to running servers
  ansible.builtin.include_tasks: once.yml
  register: host_admitted

- name: Install the engine and write its configuration
  shardwright.deploy.configure_host:
    stages: [engine, ownership, firewall, files, kernel]
    looked: "{{ host_looked }}"
    apt_lock_wait: "{{ shardwright_apt_lock_wait | default(120) }}"
  any_errors_fatal: true
  register: host_prepared

- name: Start the servers
  shardwright.deploy.configure_host:
    stages: [services, identities]
    # Servers with an older copy may have been stopped since the look.
    looked: "{{ {} if host_admitted is changed else host_looked }}"
  any_errors_fatal: true
  register: host_started
