"""The changes that take a host from its state to its blueprint, and the scripts that make them. Pure."""
