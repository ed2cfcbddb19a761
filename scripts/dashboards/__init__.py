"""Builds the dashboards of `docs/grafana` with Grafana's Foundation SDK. `tests/docs/test_dashboards.py` writes them.

Users get the finished JSON, so they do not need the SDK.
"""
