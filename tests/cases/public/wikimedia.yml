# github.com/wikimedia/operations-puppet: modules/redis, and hieradata/role/common/redis/misc/master.yaml at 11463cc768.
# One of the five unrelated servers of a host, which share 80% of its memory.
# Differs: this is only the primary. We offer no replicas without Sentinels.
name: wikimedia
mode: standalone
engine: redis
user: redis
port: 6378
hosts:
  - {name: rdb, address: 192.0.2.1}
paths: {data: /srv/redis}
settings:
  bind: 0.0.0.0
  logfile: /var/log/redis/tcp_{port}.log
  maxmemory: 16%
  maxmemory-policy: volatile-lru
  auto-aof-rewrite-min-size: 512mb
  client-output-buffer-limit: slave 2048mb 512mb 60
  no-appendfsync-on-rewrite: "yes"
  stop-writes-on-bgsave-error: "no"
  slave-read-only: "no"
  tcp-keepalive: 0
  latency-monitor-threshold: 100
  hash-max-ziplist-entries: 512
  list-max-ziplist-entries: 512
  list-max-ziplist-value: 64
persistence: {aof: true, save: []}
security: {password: {env: SHARDWRIGHT_PASSWORD}}
