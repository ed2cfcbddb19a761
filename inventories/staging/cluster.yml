# Six hosts in three zones, with the basic fields spelled out. ../production adds TLS, users, backups and more.
#
#   export SHARDWRIGHT_PASSWORD=...          # in CI: a secret of the pipeline
#   pyinfra -y inventories/staging/inventory.py deploy/cluster.py
#
# What is commented out shows a default or an alternative. Every field is described in docs/reference/spec.md.
# Relative paths are relative to the directory of this file.

name: staging # goes into unit names and paths on the hosts

engine:
  product: valkey # redis, valkey: from packages; bundled: copied from the control machine
  version: "9.1" # quoted: YAML would read 7.10 as 7.1
  repository: valkey # Valkey's own packages; leave it out to use those of the distribution
  # bundle: ../../bundles/valkey.tar.gz # with product bundled: one that `shardwright bundle build` made

shards: 3 # at least 3, as a majority of primaries must be left when one fails
replicas: 1 # of each shard
spread: zone # no two members of a shard in one zone: any zone may fail

port: 6379 # first client port on each host; a second instance gets 6380
bus_offset: 10000 # bus port minus client port

ssh: # for all hosts; a host may have an `ssh` of its own with what differs
  user: deploy # needs sudo without a password
  port: 22
  key: ~/.ssh/id_ed25519
  known_hosts: ~/.ssh/known_hosts
  strict_host_key: true # a host whose key is not known, or has changed, is refused
  sudo: true

hosts: # name, and the IP address that servers listen on and announce to one another
  - {name: cache-a1, address: 10.20.1.11, zone: a, rack: a-r1}
  - {name: cache-b1, address: 10.20.2.11, zone: b, rack: b-r1}
  - {name: cache-c1, address: 10.20.3.11, zone: c, rack: c-r1}
  - {name: cache-a2, address: 10.20.1.12, zone: a, rack: a-r2}
  - {name: cache-b2, address: 10.20.2.12, zone: b, rack: b-r2}
  - {name: cache-c2, address: 10.20.3.12, zone: c, rack: c-r2, connect: cache-c2.staging.example.net} # where ssh goes
  # - {name: big, address: 10.20.1.13, zone: a, instances: 2}   # ports 6379 and 6380
  # - {name: odd, address: 10.20.1.14, zone: a, ports: [7000, 7002], ssh: {user: admin, port: 2222}}

settings: # directives of the server, checked against what this engine and version knows
  maxmemory: 1gb # 1gb is 2^30 bytes, 1g is 10^9
  maxmemory-clients: 25% # above that, the client with the largest buffers is disconnected
  maxmemory-policy: allkeys-lru
  cluster-node-timeout: 15000 # milliseconds
  lazyfree-lazy-eviction: "yes"

persistence:
  aof: true
  fsync: everysec # always, everysec, "no"
  save: ["3600 1"] # seconds, changes; [] for none

# mounts: # mounted on every host before the servers start
#   - source: nfs1.example.net:/export/{host} # {host} is the host's name: no two hosts may share data
#     target: /var/lib/shardwright
#     fstype: nfs4
#     options: [hard, vers=4.2, timeo=600, noatime, nosuid, nodev, noexec]

security:
  password: {env: SHARDWRIGHT_PASSWORD} # or {file: path}, readable by its owner alone; never the password itself
  # open: true # instead: no password; only on a network that nobody else reaches

service_manager: auto # systemd, openrc or direct; auto takes what the host has
transport: direct # how the control machine reaches the servers; ssh: through the hosts' ssh connections
user: shardwright # the servers run as this system user
canary: true # verify writes, reads from a replica and removes one key in every shard

# paths: # directories on the hosts; each gets a directory of the cluster's name
#   prefix: /opt/shardwright
#   config: /etc/shardwright
#   data: /var/lib/shardwright
#   run: /run/shardwright
#   log: /var/log/shardwright
