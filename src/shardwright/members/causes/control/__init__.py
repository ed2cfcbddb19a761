"""Reads from servers what the rules need."""
