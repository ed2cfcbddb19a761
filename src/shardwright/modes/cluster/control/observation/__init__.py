"""Reads the state of a cluster from its nodes. Changes nothing."""
