---
- name: Install the tools for the kernel's NFS server
  ansible.builtin.apt:
    name: nfs-kernel-server
    install_recommends: false
    cache_valid_time: 86400
    policy_rc_d: 101

- name: Make the directory for exports
  ansible.builtin.file:
    path: /etc/exports.d
    state: directory
    mode: "0755"

- name: Write the exports
  ansible.builtin.template:
    src: exports.j2
    dest: /etc/exports.d/shardwright-{{ nfs_server_wanted.cluster }}.exports
    mode: "0644"

- name: Start the NFS server
  ansible.builtin.systemd_service:
    name: nfs-server
    state: started
    enabled: true
  when: not ansible_check_mode

# A reload of the unit would hide errors, and a restart would stop all clients for the grace period.
- name: Let it read the exports again
  ansible.builtin.command: exportfs -ra
  changed_when: false
