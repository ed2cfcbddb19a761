"""Gives slots to servers that get their keys from a backup."""
