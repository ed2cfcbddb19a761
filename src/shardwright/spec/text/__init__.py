"""Turns the text of `cluster.yml`, or a Python mapping, into plain data with line numbers."""
