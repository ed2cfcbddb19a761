"""A user's project: its spec, its edits, and the commands that deploy it."""
