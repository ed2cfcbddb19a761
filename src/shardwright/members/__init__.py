"""The running servers of a deployment, in any mode: their replication, logins and settings. Both modes build on this."""
