"""Reads what the servers run with."""
