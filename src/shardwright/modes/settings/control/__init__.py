"""The parts of `modes.settings` that have effects."""
