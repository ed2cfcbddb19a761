"""Finds the pods of a cluster, waits for them, and reaches into their containers."""
