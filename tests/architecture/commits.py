"""Commits in the repository of a test."""

import subprocess


def commit(root):
    author = ("-c", "user.name=test", "-c", "user.email=test@example.invalid", "-c", "commit.gpgsign=false")
    for words in (("init", "-q"), ("add", "."), (*author, "commit", "-q", "--allow-empty", "-m", "next")):
        subprocess.run(["git", *words], cwd=root, check=True, timeout=60)
