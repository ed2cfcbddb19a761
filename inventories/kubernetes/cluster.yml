# Three shards in pods, with a replica each. docs/kubernetes/kubernetes.md says what each field means there.
name: cache
platform: kubernetes
engine: valkey
shards: 3
replicas: 1
spread: host # no two members of a shard on one node

kubernetes:
  image: docker.io/valkey/valkey:9.1
  namespace: redis # must exist
  storage: {size: 10Gi} # of the default StorageClass
  resources:
    requests: {cpu: 500m, memory: 2Gi}
    limits: {memory: 2Gi}

settings:
  maxmemory: 1200mb
  maxmemory-clients: 25% # above that, the client with the largest buffers is disconnected
  maxmemory-policy: noeviction

security:
  password: {env: SHARDWRIGHT_PASSWORD}
  # trusted_network: true # if no NetworkPolicy is enforced, but only the members reach the bus; else add  tls: true
