"""The pyinfra front end: inventory, inspection and changes of hosts, and the operation that forms and verifies.

Only this package imports pyinfra. It makes no decisions about clusters: a `Blueprint` says what a host needs, and
`control` packages decide what the cluster needs.
"""

import sys

from shardwright.frontends.garbage_collection import collect_rarely

collect_rarely()
# pyinfra disables bytecode, to leave no deploy.pyc. In a checkout, every run would then compile shardwright again.
sys.dont_write_bytecode = bool(sys.flags.dont_write_bytecode)
