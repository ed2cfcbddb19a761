"""Turns the errors of an Ansible that runs in our process into ours. Its own may quote secrets."""

from __future__ import annotations

import re

from shardwright.errors import ApplyError


def evaluation_failed(task: str, words: str) -> ApplyError:
    """The error if Ansible can't do the `task` in this process. It quotes no template, which may contain a secret."""
    reason = re.split(r"\n|\. String: | while templating '", words.strip())[0]
    if re.search(r"(?i)vault|decrypt", words):
        hint = "give the password of the vault:  --vault-password-file FILE  or  --ask-vault-pass"
    else:
        hint = "correct that; ansible-playbook would fail, too"
    return ApplyError("ansible-inventory-failed", f"Ansible can't {task} ({reason})", hint=hint)


def what_is_undefined(words: str) -> str:
    """The core of Ansible's error for an undefined variable. The rest may quote values that use it."""
    found = re.search(r"'[\w.-]+' is undefined|has no attribute '[\w.-]+'", words)
    return found[0] if found else "a variable is undefined"
