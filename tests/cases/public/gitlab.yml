# github.com/gitlabhq/omnibus-gitlab at 440b1f835e: the defaults of files/gitlab-cookbooks.
# Differs: it has only the socket. Ours also has a port on loopback.
name: gitlab
mode: standalone
engine: redis
user: gitlab-redis
transport: ssh
hosts:
  - {name: app, address: 127.0.0.1, connect: 192.0.2.1}
paths: {data: /var/opt/gitlab/redis-data} # changed: only root may write here, so this is not the directory of the socket
settings:
  unixsocket: /var/opt/gitlab/redis/redis.socket
  unixsocketperm: 777
  logfile: ""
  timeout: 60
  rename-command: [KEYS ""]
  always-show-logo: "yes"
  repl-diskless-sync: "no"
  hash-max-ziplist-entries: 512
persistence: {aof: false, save: ["900 1", "300 10", "60 10000"]}
