---
- name: Check the whole edit before mounts of deployed servers change # noqa: run-once[task]
  shardwright.deploy.prepare_servers:
    spec: "{{ storage_spec }}"
    before_mounts: true
    allow: "{{ [host_allow | default([]), cluster_allow | default([])] | flatten }}"
    restart: "{{ shardwright_restart | default(cluster_restart) | default(true) }}"
    results: [storage_looked]
  run_once: true
