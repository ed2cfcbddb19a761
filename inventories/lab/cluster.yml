# The test lab: six real Debian hosts with systemd and sshd on this machine (as root: python3 -m tests.kit.lab up 6).
# Redis comes from the hosts' own packages. Every field is described in docs/reference/spec.md.
# Addresses, key and host keys are those of the first lab of a machine; `python3 -m tests.kit.lab inventory` shows yours.
name: lab
engine: redis # or bundled
shards: 3
replicas: 1
spread: zone
transport: ssh

ssh:
  user: deploy # may become root by sudo without a password
  key: /var/cache/shardwright-lab/ssh/id_ed25519
  known_hosts: /var/cache/shardwright-lab/labs/lab/known_hosts
  config: /var/cache/shardwright-lab/labs/lab/ssh_config # goes with the lab, so no later command connects

hosts:
  - {name: h1, address: 10.213.0.11, zone: a}
  - {name: h2, address: 10.213.0.12, zone: b}
  - {name: h3, address: 10.213.0.13, zone: c}
  - {name: h4, address: 10.213.0.14, zone: a}
  - {name: h5, address: 10.213.0.15, zone: b}
  - {name: h6, address: 10.213.0.16, zone: c}

settings: {maxmemory: 256mb, maxmemory-clients: 25%}
security:
  password: {env: SHARDWRIGHT_PASSWORD}
