"""The repairs that are possible while some nodes are unreachable."""
