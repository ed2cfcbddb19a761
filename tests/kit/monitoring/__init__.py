"""Metrics, dashboards, logs and reports."""
