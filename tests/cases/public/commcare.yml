# github.com/dimagi/commcare-cloud at 9988e63a5f: src/commcare_cloud/ansible/group_vars, for a host of the group redis.
name: commcare
mode: standalone
engine: {product: redis, version: "7.0"}
user: redis
hosts:
  - {name: redis1, address: 192.0.2.1}
paths: {data: /opt/data/redis}
settings:
  bind: 0.0.0.0
  logfile: /opt/data/redis/redis.log
  syslog-enabled: "yes"
  syslog-ident: redis_6379
  syslog-facility: USER
  maxmemory: 50%
  maxmemory-policy: volatile-lru
  timeout: 300
persistence: {aof: true, save: []}
security: {password: {env: SHARDWRIGHT_PASSWORD}}
