"""Who runs shardwright, when, and in which CI job: the part of a `RunRecord` that comes from the environment.

A run's ID starts with the time in UTC, so that files sort by it. It ends in random digits, so that two CI jobs that
start in the same second don't overwrite each other's report.
"""

from __future__ import annotations

import getpass
import os
import secrets
import socket
from collections.abc import Mapping
from datetime import UTC, datetime
from importlib import metadata
from urllib.parse import urlsplit, urlunsplit

_JOB_URLS = ("CI_JOB_URL", "BUILD_URL", "CIRCLE_BUILD_URL", "BUILDKITE_BUILD_URL")


def now() -> datetime:
    """Return the current time in UTC."""
    return datetime.now(UTC)


def run_id(moment: datetime) -> str:
    """Return an ID such as ``20260131T174205Z-3f9a``: the time in UTC, and four random hex digits."""
    return f"{moment.astimezone(UTC):%Y%m%dT%H%M%SZ}-{secrets.token_hex(2)}"


def started(moment: datetime) -> str:
    """Format a time as ``2026-01-31T17:42:05Z``."""
    return f"{moment.astimezone(UTC):%Y-%m-%dT%H:%M:%SZ}"


def actor(environment: Mapping[str, str] = os.environ) -> str:
    """Return ``user@host``; in CI, followed by a comma and the URL of the job."""
    try:
        user = getpass.getuser()
    except KeyError, OSError:
        user = f"uid-{os.getuid()}"
    who = f"{user}@{socket.gethostname()}"
    job = job_url(environment)
    return f"{who}, {job}" if job else who


def in_ci(environment: Mapping[str, str] = os.environ) -> bool:
    """Return whether the variable ``CI`` is set, as CI systems do."""
    return environment.get("CI", "").strip().lower() not in ("", "0", "false", "no", "off")


def job_url(environment: Mapping[str, str]) -> str:
    """Return the URL of the CI job, without credentials; empty outside CI.

    Knows the variables that GitHub, GitLab, Jenkins, CircleCI and Buildkite set.
    """
    server, repository = environment.get("GITHUB_SERVER_URL", ""), environment.get("GITHUB_REPOSITORY", "")
    number = environment.get("GITHUB_RUN_ID", "")
    if server and repository and number:
        return _public(f"{server}/{repository}/actions/runs/{number}")
    return _public(next((environment[name] for name in _JOB_URLS if environment.get(name)), ""))


def tool_version() -> str:
    """Return the version of the installed package; ``unknown`` if it is not installed."""
    try:
        return metadata.version("shardwright")
    except metadata.PackageNotFoundError:
        return "unknown"


def _public(url: str) -> str:
    """Remove user name, password and query from a URL; empty if it is not an HTTP URL."""
    try:
        parts = urlsplit(url)
    except ValueError:
        return ""
    if parts.scheme not in ("http", "https"):
        return ""
    return urlunsplit((parts.scheme, parts.netloc.rpartition("@")[2], parts.path, "", ""))
