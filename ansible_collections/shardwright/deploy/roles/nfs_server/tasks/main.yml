---
- name: Read the exports from cluster.yml
  ansible.builtin.set_fact:
    nfs_server_wanted: >-
      {{ lookup('shardwright.deploy.exports', nfs_server_name,
                spec=nfs_server_spec, backup_clients=nfs_server_backup_clients) }}

# The user id of the servers is not known before their first deploy, and root on a host is nobody here.
- name: Create missing directories, writable for the servers' user
  ansible.builtin.command:
    argv: [install, -d, -m, "1777", "{{ item }}"]
    creates: "{{ item }}"
  loop: "{{ nfs_server_wanted.exports | map(attribute='path') }}"

- name: Set up the NFS server
  ansible.builtin.include_tasks: "{{ nfs_server_kind }}.yml"
