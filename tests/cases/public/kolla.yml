# github.com/openstack/kolla-ansible at 1a681814eb: ansible/roles/valkey/templates, ansible/group_vars/all/valkey.yml.
# Differs: it runs in containers on the hosts' network, and its Sentinels log to valkey-sentinel.log.
name: kolla
mode: sentinel
engine: bundled
replicas: 2
hosts:
  - {name: control1, address: 192.0.2.1}
  - {name: control2, address: 192.0.2.2}
  - {name: control3, address: 192.0.2.3}
paths: {data: /var/lib/valkey}
sentinel: {primary_name: kolla, quorum: 2, down_after: 5, failover_timeout: 60, parallel_syncs: 1, open: true}
settings:
  logfile: /var/log/kolla/valkey/valkey.log
security: {password: {env: SHARDWRIGHT_PASSWORD}}
