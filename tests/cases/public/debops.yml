# github.com/debops/debops at 0993b20730: ansible/roles/redis_server/defaults/main.yml, over Debian's redis.conf.
name: debops
mode: standalone
engine: redis
user: redis
transport: ssh
hosts:
  - {name: app, address: 127.0.0.1, connect: 192.0.2.1}
settings:
  bind: 127.0.0.1 ::1
  unixsocket: /var/run/redis/redis-server.sock
  logfile: /var/log/redis/redis-server.log
  syslog-enabled: "yes"
  syslog-facility: local0
  min-slaves-to-write: 0
  maxmemory: 50%
  maxmemory-policy: volatile-lru
  maxmemory-samples: 3
  tcp-backlog: 128
persistence: {aof: false, save: ["900 1", "300 10", "60 10000"]}
security: {password: {env: SHARDWRIGHT_PASSWORD}}
