apiVersion: v2
name: shop
description: An application's chart with a cache, a queue and a session store
version: 1.0.0
dependencies:
  - name: shardwright
    alias: cache
    condition: cache.enabled
    version: "*"
    repository: file://../../charts/shardwright
  - name: shardwright
    alias: queue
    condition: queue.enabled
    version: "*"
    repository: file://../../charts/shardwright
  - name: shardwright
    alias: sessions
    condition: sessions.enabled
    version: "*"
    repository: file://../../charts/shardwright
