---
- name: Check the whole edit before mounts of deployed servers change # noqa: run-once[task]
  shardwright.deploy.prepare_servers:
    before_mounts: true
    restart: "{{ shardwright_restart | default(true) }}"
    results: [storage_looked]
  run_once: true
