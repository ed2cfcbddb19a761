"""What is kept in ConfigMaps, Secrets and the Lease between runs."""
