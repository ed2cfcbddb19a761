"""What the clients of a deployment notice of a plan."""
