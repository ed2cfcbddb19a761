"""Data and sources for imports."""
