"""Carries out one phase of a plan: sends its steps, waits for its end, and handles what goes wrong."""
