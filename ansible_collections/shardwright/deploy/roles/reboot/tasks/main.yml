---
# The module reads the variables shardwright_* itself.
- name: Patch and reboot the hosts # noqa: run-once[task]
  shardwright.deploy.reboot_hosts:
  run_once: true
  any_errors_fatal: true
  register: reboot_result
