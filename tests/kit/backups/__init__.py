"""Data to back up, destinations, and backups that are killed."""
