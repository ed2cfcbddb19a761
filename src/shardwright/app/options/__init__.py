"""Reads the options of a run, for all front ends."""
