"""Prepares nodes and NFS servers over ssh, and labels the nodes that are ready."""
