"""Runs on fake Sentinels and single servers."""
