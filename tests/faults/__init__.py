"""A seeded search for data loss on real servers."""
