"""Writes and reads backup sets, and loads their snapshots into a server on this machine."""
