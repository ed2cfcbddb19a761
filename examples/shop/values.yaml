# Write the name of your image of shardwright below. Then, for a release named blue:
#
#   helm dependency build examples/shop
#   kubectl create secret generic blue-login --from-literal=password="$(openssl rand -hex 24)"
#   helm upgrade --install blue examples/shop --wait

global:
  imageRegistry: ""
  imagePullSecrets: []
  defaultStorageClass: ""

# One server without a password, which evicts old keys. Clients can't flush it.
cache:
  enabled: true
  image: &tool registry.example.com/shardwright:0.8.0
  allow: [restarts-without-replica]
  cluster:
    name: "{{ .Release.Name }}-cache"
    mode: standalone
    engine: valkey
    kubernetes: &pods
      image: docker.io/valkey/valkey:9.1
      storage: {size: 1Gi}
      resources: {requests: {cpu: 20m, memory: 64Mi}, limits: {memory: 256Mi}}
    persistence: {aof: false}
    settings:
      maxmemory: 100mb
      maxmemory-policy: allkeys-lru
      rename-command: [FLUSHALL "", FLUSHDB ""]
    security: {open: true}

# One server that never evicts a job.
queue:
  enabled: true
  image: *tool
  allow: [restarts-without-replica]
  cluster:
    name: "{{ .Release.Name }}-queue"
    mode: standalone
    engine: valkey
    kubernetes: *pods
    settings: {maxmemory: 100mb, maxmemory-policy: noeviction}
    security: {password: {secret: "{{ .Release.Name }}-login/password"}}

# A primary and two replicas, with Sentinels.
sessions:
  enabled: true
  image: *tool
  cluster:
    name: "{{ .Release.Name }}-sessions"
    mode: sentinel
    engine: valkey
    kubernetes:
      <<: *pods
      sidecarResources: {requests: {cpu: 10m, memory: 32Mi}, limits: {memory: 128Mi}}
    sentinel: {primary_name: mymaster}
    settings: {maxmemory: 100mb}
    security: {password: {secret: "{{ .Release.Name }}-login/password"}}
