"""Replicas of one data set, in both modes: what they copy, what that costs, and what can be lost."""
