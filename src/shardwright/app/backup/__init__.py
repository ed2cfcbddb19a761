"""The use cases of backups: create, check, drill and schedule them."""
