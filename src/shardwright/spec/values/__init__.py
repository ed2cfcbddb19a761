"""Reads and checks single values, such as names, ports and quantities."""
