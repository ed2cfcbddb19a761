---
nfs_server_spec: "{{ shardwright_spec }}"
nfs_server_name: "{{ shardwright_nfs_server_name | default(ansible_host) | default(inventory_hostname) }}"
nfs_server_kind: "{{ shardwright_nfs_server_kind | default('ganesha') }}"
nfs_server_backup_clients: "{{ shardwright_nfs_server_backup_clients | default([]) }}"
