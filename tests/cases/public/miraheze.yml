# github.com/miraheze/puppet at 7942c95049: modules/redis, with the values of modules/role/manifests/redis.pp.
name: miraheze
mode: standalone
engine: redis
user: redis
hosts:
  - {name: rdb, address: 192.0.2.1}
paths: {data: /srv/redis}
settings:
  bind: "* -::*"
  logfile: /var/log/redis/redis-server.log
  syslog-enabled: "yes"
  syslog-ident: redis-server
  tcp-backlog: 16384
  slave-read-only: "no"
  maxmemory: 7000mb
  maxmemory-policy: allkeys-lru
  hash-max-ziplist-entries: 512
  list-max-ziplist-entries: 512
  list-max-ziplist-value: 64
persistence: {aof: false, save: []}
security: {password: {env: SHARDWRIGHT_PASSWORD}}
