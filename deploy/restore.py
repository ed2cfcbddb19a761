"""Deploy a new cluster with the data of a backup. Clients can't log in before all data is there:

    pyinfra -y inventories/<env>/inventory.py deploy/restore.py --data from_backup=/backups

If it is interrupted, run it again.
"""

from shardwright.deploys import restore

restore()
