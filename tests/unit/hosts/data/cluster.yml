# The cluster of which the looks beside this file were taken, on hosts of the test lab.
name: captured
engine: redis
shards: 3
replicas: 1
spread: zone
ssh: {user: deploy}
hosts:
  - {name: h1, address: 10.213.0.11, zone: a}
  - {name: h2, address: 10.213.0.12, zone: b}
  - {name: h3, address: 10.213.0.13, zone: c}
  - {name: h4, address: 10.213.0.14, zone: a}
  - {name: h5, address: 10.213.0.15, zone: b}
  - {name: h6, address: 10.213.0.16, zone: c}
settings: {maxmemory: 100mb}
security:
  password: {env: SHARDWRIGHT_TEST_PASSWORD}
  trusted_network: true # the looks show no nftables table
