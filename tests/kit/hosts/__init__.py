"""Deployments on the hosts of the lab."""
