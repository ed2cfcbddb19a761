"""Patch and reboot the hosts, one at a time, while clients are served:

    pyinfra -y inventories/<env>/inventory.py deploy/reboot.py --data run='apt-get update; apt-get -y upgrade'

if_needed=yes reboots only hosts that ask for it. To patch with pyinfra's operations: reboot(operations=FUNCTION).
"""

from shardwright.deploys import reboot

reboot()
