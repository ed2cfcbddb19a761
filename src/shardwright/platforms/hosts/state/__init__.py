"""What a host has, and what is wrong with it. Pure."""
