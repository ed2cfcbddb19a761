"""The parts of `members.security` that have effects."""
