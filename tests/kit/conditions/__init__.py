"""Servers that are slow, full or far away."""
