# github.com/pgsty/pigsty at c73d321ddf: roles/redis, with the cluster redis-test of conf/demo/redis.yml.
# Differs: the names of its logs and processes also have the number of the host.
name: pigsty
engine: redis
user: redis
shards: 3
replicas: 1
hosts:
  - {name: node1, address: 192.0.2.1, instances: 3}
  - {name: node2, address: 192.0.2.2, instances: 3}
paths: {data: /data/redis}
settings:
  bind: 0.0.0.0
  logfile: /var/log/redis/redis-test-{port}.log
  proc-title-template: "{title} {listen-addr} {server-mode} redis-test"
  tcp-backlog: 1024
  stop-writes-on-bgsave-error: "no"
  repl-diskless-sync: "no"
  maxclients: 6000
  maxmemory: 32MB
  maxmemory-policy: allkeys-lru
  cluster-migration-barrier: 10
  cluster-require-full-coverage: "no"
  hash-max-ziplist-entries: 512
persistence: {aof: false, save: ["1200 1"]}
security: {password: {env: SHARDWRIGHT_PASSWORD}}
