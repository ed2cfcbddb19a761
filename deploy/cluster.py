"""Bare hosts to a proved cluster: pyinfra -y inventories/<env>/inventory.py deploy/cluster.py"""

from shardwright.deploys import cluster

cluster()
