# The full example: a cluster on six hosts in three zones, with TLS, users, a firewall, backups and monitoring.
# Each host runs Debian, with 8 GiB of memory and a local disk. Replace the addresses and the backups' destination.
# For three hosts with 16 GiB each, keep one host of each zone, and add `instances: 2` to its line.
#
# Set the four passwords, RESTIC_PASSWORD and your bucket's credentials in the environment, and run `restic init`. Then:
#
#   shardwright deploy production --allow starts-empty
#   shardwright backup production
#   shardwright backup drill production
#   shardwright verify production
#   shardwright backup schedule production --out units --metrics /var/lib/prometheus/node-exporter/production.prom
#   shardwright monitoring production --out monitoring
#   shardwright connect production --user shop
#
# Only the first deploy needs its consent, because there is no backup yet.
# A deploy installs neither the timers in units/ nor the files in monitoring/. For these steps, see
# `shardwright explain backup-schedule` and `shardwright explain monitoring`.

name: production

# Deploys bring the security patches that shardwright knows of. For a later patch, raise the lower bound.
engine: {product: valkey, version: ">=9.1.5,<9.2", repository: valkey}

shards: 3
replicas: 1
spread: zone # any one zone may fail
max_unavailable: 34% # up to a zone restarts together, so more hosts don't make an upgrade longer

ssh: {user: deploy} # needs sudo; the hosts' keys must be in your known_hosts
hosts:
  - {name: store-a1, address: 10.30.1.11, zone: a}
  - {name: store-b1, address: 10.30.2.11, zone: b}
  - {name: store-c1, address: 10.30.3.11, zone: c}
  - {name: store-a2, address: 10.30.1.12, zone: a}
  - {name: store-b2, address: 10.30.2.12, zone: b}
  - {name: store-c2, address: 10.30.3.12, zone: c}

settings:
  maxmemory: 5gb # the rest of the host's memory is for forks and buffers
  maxmemory-policy: noeviction # a full server refuses writes; for a cache, use allkeys-lru
  maxmemory-clients: 25% # disconnects a stuck client before it fills the server; keep it above your largest value

persistence: {aof: true, fsync: everysec}

tls: true # the first deploy makes a CA in tls/: keep a copy, and give clients tls/ca.crt

users:
  default: {role: none}
  admin: {role: operator, password: {env: ADMIN_PASSWORD}}
  replica: {role: replication, password: {env: REPLICA_PASSWORD}}
  metrics: {role: exporter, password: {env: METRICS_PASSWORD}}
  shop: {role: app, password: {env: SHOP_PASSWORD}, keys: ["shop:*"], channels: ["shop:*"], rules: ["-function"]}

transport: ssh # so the machines that deploy and back up need no entry in the firewall
firewall: # only the six hosts reach the cluster bus
  clients: [10.30.8.0/24] # the application
  metrics: [10.30.9.5] # Prometheus

exporter: {listen: host}

backup:
  to: restic:s3:s3.example.net/backups/production # encrypted, at another site
  schedule: daily
  at: "03:00" # UTC
  keep: 14
  drill: weekly # restores the newest backup as a test

restore: # if all hosts are reinstalled, the ordinary deploy brings the newest backup back
  from: restic:s3:s3.example.net/backups/production
