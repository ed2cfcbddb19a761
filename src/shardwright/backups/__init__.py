"""Backup sets, which are copies of a deployment's data. `manifest` is pure; `control` writes and reads the files."""
