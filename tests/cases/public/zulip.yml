# github.com/zulip/zulip at 8ab6c737b7: puppet/zulip/templates/zulip-redis.template.erb, over Debian's redis.conf.
name: zulip
mode: standalone
engine: redis
user: redis
transport: ssh
hosts:
  - {name: app, address: 127.0.0.1, connect: 192.0.2.1}
settings:
  bind: 127.0.0.1 -::1
  logfile: /var/log/redis/redis-server.log
persistence: {aof: false, save: []}
security: {password: {env: SHARDWRIGHT_PASSWORD}}
