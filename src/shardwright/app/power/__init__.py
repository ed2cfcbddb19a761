"""The verbs `restart`, `stop` and `start`."""
