"""The Ansible front end: inventory, inspection and changes of hosts, and the call that forms and verifies.

Imports no Ansible: the functions only need a way to run scripts on a host. Ansible's plugins are in the collection
(`ansible_collections/shardwright/deploy`) and contain as little as possible. Scripts and decisions are the same as with
pyinfra; any difference is a bug.
"""

from shardwright.frontends.garbage_collection import collect_rarely
from shardwright.frontends.open_files import allow_more_files

collect_rarely()
allow_more_files()
