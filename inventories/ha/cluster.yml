# One primary, two replicas and three Sentinels on this machine, as the current user, without root or systemd.
# Servers: 127.0.0.1:7100-7102. Sentinels: 27100-27102. All files are under .shardwright/ha in the checkout.
# docs/start/sentinel.md says how to use it, docs/reference/spec.md describes every field.
name: ha
mode: sentinel
engine: bundled
replicas: 2
spread: none # one machine: the servers can't be kept apart

sentinel:
  primary_name: cache # what clients ask the Sentinels for

hosts:
  - {name: local, address: 127.0.0.1, connect: "@local", ports: [7100, 7101, 7102]}

ssh: {sudo: false}
service_manager: direct
user: "" # the current one
settings: {maxmemory: 256mb, maxmemory-clients: 25%} # of each server
paths: {base: ../../.shardwright/ha}
