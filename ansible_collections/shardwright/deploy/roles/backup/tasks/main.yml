---
- name: Run shardwright backup # noqa: run-once[task]
  ansible.builtin.command:
    argv: >-
      {{ [ansible_playbook_python, '-c', 'from shardwright.frontends.cli import main; main()',
      'backup', backup_spec, '--to', backup_to] + backup_options + (['--dry'] if ansible_check_mode else []) }}
    chdir: "{{ '.' | realpath }}"
  delegate_to: localhost
  become: false
  vars:
    ansible_become: false
  run_once: true
  check_mode: false
  changed_when: true
  register: backup_result
