"""Take off what was deployed: pyinfra -y inventories/<env>/inventory.py deploy/remove.py

Data stays unless it is asked for by the cluster's name: --data delete_data=<name>
"""

from shardwright.deploys import remove

remove()
