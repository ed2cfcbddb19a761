# A whole cluster on this machine: six servers on 127.0.0.1:7000-7005, as the current user, without root or systemd.
# Everything it writes is under .shardwright/local in the checkout. Every field is described in docs/reference/spec.md.
name: local
engine: bundled
shards: 3
replicas: 1
spread: none # one machine: members of a shard can't be kept apart

hosts:
  - {name: local, address: 127.0.0.1, connect: "@local", ports: [7000, 7001, 7002, 7003, 7004, 7005]}

ssh: {sudo: false}
service_manager: direct
user: "" # the current one
settings: {maxmemory: 256mb, maxmemory-clients: 25%} # of each server
paths: {base: ../../.shardwright/local}
