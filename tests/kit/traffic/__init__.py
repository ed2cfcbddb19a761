"""Clients that write and read while a test changes the servers."""
