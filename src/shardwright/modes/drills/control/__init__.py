"""The parts of `modes.drills` that have effects."""
