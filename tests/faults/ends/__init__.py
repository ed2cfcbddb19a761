"""Ends real runs at one of their effects, and judges what they leave."""
