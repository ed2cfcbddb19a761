"""Passwords, users and TLS of running servers, in both modes."""
