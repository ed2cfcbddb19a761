"""Checks and writes the objects of a cluster, and restarts the pods that they outdate."""
