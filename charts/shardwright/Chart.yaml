apiVersion: v2
name: shardwright
description: A Redis or Valkey cluster, or a primary with Sentinels, that a reconciler forms, proves and heals
type: application
version: 0.8.0
appVersion: 0.8.0
keywords: [redis, valkey, cluster, sentinel]
