"""A Kubernetes in memory, with fake servers in its pods. Whole runs of the real verbs work on it, in virtual time."""
