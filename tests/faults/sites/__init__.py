"""Splits of a deployment in two sites."""
