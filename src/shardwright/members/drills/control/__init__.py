"""The parts of `members.drills` that have effects."""
