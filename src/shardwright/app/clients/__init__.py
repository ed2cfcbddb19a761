"""The verbs `connect` and `cli`."""
