# The images of a first install whose values name none. A cluster keeps its series: shardwright explain helm
# Each needs a shell, and a tag that does not move. An engine needs all fixes in src/shardwright/engines/data/releases.toml.
valkey: docker.io/valkey/valkey:9.1.5
redis: docker.io/library/redis:8.6.8
exporter: docker.io/oliver006/redis_exporter:v1.97.0-alpine
haproxy: docker.io/library/haproxy:3.2.27
