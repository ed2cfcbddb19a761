---
# Prove the cluster again, changing nothing: ansible-playbook -i INVENTORY shardwright.deploy.verify
- name: Prove the cluster again
  # A pattern that matches nothing would be a green play over no hosts.
  hosts: >-
    {{ (shardwright_hosts | default('shardwright'))
    if query('ansible.builtin.inventory_hostnames', [shardwright_hosts | default('shardwright')] | flatten | join(','))
    or not groups['all'] else undef(hint='no host of this inventory is in '
    ~ ([shardwright_hosts | default('shardwright')] | flatten | join(','))
    ~ '; name your group or pattern: -e shardwright_hosts=GROUP') }}
  gather_facts: false
  strategy: ansible.builtin.linear
  any_errors_fatal: true
  tasks:
    - name: Look at the hosts
      shardwright.deploy.inspect_host:
        stages: []
      register: host_looked

    - name: Verify the cluster
      shardwright.deploy.verify_cluster:
        deep: "{{ shardwright_deep | default(false) }}"
        reports: "{{ shardwright_reports | default('reports') }}"
        results: [host_looked]
      run_once: true
      register: cluster_verified
      vars:
        shardwright_reporting_hosts: all

    - name: Keep the result of the run # noqa: run-once[task]
      ansible.builtin.set_fact:
        cluster_verified: "{{ cluster_verified.run | default(cluster_verified) }}"
      run_once: true

    - name: Show the result of each host
      shardwright.deploy.host_result:
        name: cluster_verified
