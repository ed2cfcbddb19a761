"""Writes a commented `cluster.yml`, for `init` and `adopt`."""
