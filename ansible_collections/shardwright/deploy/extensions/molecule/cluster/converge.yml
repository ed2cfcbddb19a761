---
- name: Converge
  hosts: shardwright
  gather_facts: false
  roles:
    - role: shardwright.deploy.cluster
      vars:
        shardwright_reports: "{{ lookup('ansible.builtin.env', 'MOLECULE_EPHEMERAL_DIRECTORY') }}/reports"
