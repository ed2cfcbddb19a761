"""A host is away while the others change, and returns by itself. See README.md in the directory above."""
