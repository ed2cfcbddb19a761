---
- name: Install NFS-Ganesha
  ansible.builtin.apt:
    name: [nfs-ganesha, nfs-ganesha-vfs, dbus]
    install_recommends: false
    cache_valid_time: 86400
    policy_rc_d: 101

- name: Allow only NFS 4.1 and 4.2, with numeric owners
  ansible.builtin.blockinfile:
    path: /etc/ganesha/ganesha.conf
    marker: "# {mark} shardwright"
    create: true
    mode: "0644"
    block: |
      NFS_CORE_PARAM { Protocols = 4; Enable_NLM = false; Enable_RQUOTA = false; }
      NFSV4 { Minor_Versions = 1, 2; Only_Numeric_Owners = true; }

- name: Write the exports
  ansible.builtin.blockinfile:
    path: /etc/ganesha/ganesha.conf
    marker: "# {mark} shardwright cluster {{ nfs_server_wanted.cluster }}"
    create: true
    mode: "0644"
    block: "{{ lookup('ansible.builtin.template', 'ganesha.conf.j2') }}"
  register: nfs_server_written

# Never restart: that would block all clients for the grace period.
- name: Start NFS-Ganesha, or reload its exports
  ansible.builtin.systemd_service:
    name: nfs-ganesha
    state: reloaded
    enabled: true
  changed_when: nfs_server_written is changed
  when: not ansible_check_mode

# NFS-Ganesha keeps running if it can't export a directory. The reason is then in /var/log/ganesha/ganesha.log.
- name: Wait up to a minute until NFS-Ganesha has all exports
  ansible.builtin.command: >-
    dbus-send --system --print-reply --dest=org.ganesha.nfsd
    /org/ganesha/nfsd/ExportMgr org.ganesha.nfsd.exportmgr.ShowExports
  register: nfs_server_shown
  until: nfs_server_wanted.exports | map(attribute='path') is subset(nfs_server_shown.stdout.split('"'))
  retries: 30
  delay: 2
  changed_when: false
  when: not ansible_check_mode
