"""The parts of `members.replication` that have effects."""
