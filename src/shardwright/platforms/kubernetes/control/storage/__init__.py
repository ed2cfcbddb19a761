"""The claims and volumes of a cluster, and the data in them."""
