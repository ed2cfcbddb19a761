"""The three kinds of restore: into a new cluster, into lost shards, and into a cluster that runs."""
