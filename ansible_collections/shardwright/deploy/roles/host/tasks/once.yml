---
- name: Check changed settings, and add a new password to running servers # noqa: run-once[task]
  shardwright.deploy.prepare_servers:
    spec: "{{ host_spec }}"
    allow: "{{ [host_allow, cluster_allow | default([])] | flatten }}"
    restart: "{{ shardwright_restart | default(cluster_restart) | default(true) }}"
    results: [host_looked]
  run_once: true
  register: host_admitted
