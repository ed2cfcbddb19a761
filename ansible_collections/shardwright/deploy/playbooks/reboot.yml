---
# ansible-playbook -i INVENTORY shardwright.deploy.reboot
- name: Patch and reboot the hosts
  # A pattern that matches nothing would be a green play over no hosts.
  hosts: >-
    {{ (shardwright_hosts | default('shardwright'))
    if query('ansible.builtin.inventory_hostnames', [shardwright_hosts | default('shardwright')] | flatten | join(','))
    or not groups['all'] else undef(hint='no host of this inventory is in '
    ~ ([shardwright_hosts | default('shardwright')] | flatten | join(','))
    ~ '; name your group or pattern: -e shardwright_hosts=GROUP') }}
  gather_facts: false
  strategy: ansible.builtin.linear
  max_fail_percentage: 0 # a failure ends the playbook, also if an earlier play has lost a host
  roles:
    - role: shardwright.deploy.reboot
