---
- name: Check changed settings, and add a new password to running servers # noqa: run-once[task]
  shardwright.deploy.prepare_servers:
    restart: "{{ shardwright_restart | default(true) }}"
    results: [host_looked]
  run_once: true
  register: host_admitted
  vars:
    shardwright_reporting_hosts: host_admitted

- name: Keep the result of the run # noqa: run-once[task]
  ansible.builtin.set_fact:
    host_admitted: "{{ host_admitted.run | default(host_admitted) }}"
  run_once: true
  delegate_facts: false

- name: Show the result of each host
  shardwright.deploy.host_result:
    name: host_admitted
  any_errors_fatal: true
