"""The parts of `members.settings` that have effects."""
