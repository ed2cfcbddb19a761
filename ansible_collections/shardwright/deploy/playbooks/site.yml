---
# Bare hosts to a proved cluster: ansible-playbook -i INVENTORY shardwright.deploy.site
# --check shows the plan, and --diff how files differ. The tags storage, host and cluster choose parts of a deploy.
- name: Bare hosts to a proved cluster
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
  vars:
    shardwright_parts: [storage, host, cluster]
    shardwright_in_parts: >-
      {{ ansible_skip_tags | intersect(shardwright_parts) | length > 0 or
      ('all' not in ansible_run_tags and ansible_run_tags | intersect(shardwright_parts) | length in [1, 2]) }}
  tasks:
    - name: Deploy
      tags: [storage, host, cluster]
      when: not shardwright_in_parts
      ansible.builtin.import_role:
        name: shardwright.deploy.deploy

    - name: Only mount storage
      tags: [storage]
      when: shardwright_in_parts
      ansible.builtin.include_role:
        name: shardwright.deploy.storage
        public: true
        apply:
          tags: [storage]

    - name: Only configure the hosts
      tags: [host]
      when: shardwright_in_parts
      ansible.builtin.include_role:
        name: shardwright.deploy.host
        public: true
        apply:
          tags: [host]

    - name: Only form the cluster
      tags: [cluster]
      when: shardwright_in_parts
      ansible.builtin.include_role:
        name: shardwright.deploy.cluster
        public: true
        apply:
          tags: [cluster]
