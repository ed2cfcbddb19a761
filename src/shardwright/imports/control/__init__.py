"""Reads sources, and writes to the servers that get their data."""
