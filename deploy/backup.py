"""Copy a snapshot of every shard to a new folder on this machine:

    pyinfra -y inventories/<env>/inventory.py deploy/backup.py --data to=/backups

The other options of `shardwright backup` work, too: --data keep=7, --data signing_key=FILE.
"""

from shardwright.deploys import backup

backup()
