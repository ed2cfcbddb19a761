"""The parts of `modes.security` that have effects."""
