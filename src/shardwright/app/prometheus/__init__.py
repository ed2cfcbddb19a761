"""The verbs `monitoring` and `targets`."""
