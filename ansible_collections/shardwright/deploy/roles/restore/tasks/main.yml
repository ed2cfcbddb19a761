---
- name: Run shardwright restore # noqa: run-once[task]
  ansible.builtin.command:
    argv: >-
      {{ [ansible_playbook_python, '-c', 'from shardwright.frontends.cli import main; main()',
      'restore', restore_spec, '--from', restore_from] + restore_options + (['--dry'] if ansible_check_mode else []) }}
    chdir: "{{ '.' | realpath }}"
  delegate_to: localhost
  become: false
  vars:
    ansible_become: false
  run_once: true
  check_mode: false
  changed_when: true
  register: restore_result
