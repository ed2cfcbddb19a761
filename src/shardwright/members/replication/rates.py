"""How long copies, restarts and failovers take, for estimates. Measured in the same way as `modes.cluster.rates`.

A slow network, a busy server or a slow disk takes longer. No timeout is derived from these values.
"""

from __future__ import annotations

COPIED_BYTES = 20e6
"""Bytes per second of a full copy to a replica."""
FOLLOWS = 1.0
"""Seconds until a new replica begins its full copy."""
FAILOVER = 0.2
"""Seconds until a manual failover is done and all nodes know about it."""
START = 1.2
"""Seconds until a restarted, empty server asks its primary to continue. Add the time to load its data."""
