---
nfs_server_name: "{{ ansible_host | default(inventory_hostname) }}"
nfs_server_kind: ganesha
nfs_server_backup_clients: []
