---
namespace: shardwright
name: deploy
version: 0.8.0
readme: README.md
authors:
  - The shardwright authors
description: Deploys Redis and Valkey clusters on your hosts, and proves that they work
license:
  - Apache-2.0
tags:
  - database
  - redis
  - valkey
  - cluster
dependencies: {}
repository: https://github.com/shardwright/shardwright
build_ignore:
  - "*.tar.gz"
  - extensions
