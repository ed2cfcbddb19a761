"""Asks the servers how their clients use them."""
