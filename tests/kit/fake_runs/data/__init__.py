"""Backups, restores and imports on the fakes."""
