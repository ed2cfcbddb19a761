"""Whole runs on a `FakeCluster`, ended after any effect, and the judge of what they leave."""
