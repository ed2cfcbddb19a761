"""Runs on the fake cluster, and their checks."""
