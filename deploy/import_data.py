"""Copy the keys of an RDB file, or of a directory of them, into a cluster that runs:

    pyinfra -y inventories/<env>/inventory.py deploy/import_data.py --data sources=dump.rdb

If it is interrupted, run it again.
"""

from shardwright.deploys import import_data

import_data()
