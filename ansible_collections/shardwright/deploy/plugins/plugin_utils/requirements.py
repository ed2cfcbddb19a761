# SPDX-License-Identifier: Apache-2.0
"""Whether this Ansible can run the collection, and what to do if not. It must load in any Ansible, without shardwright."""

from __future__ import annotations

import platform
import sys
from importlib import metadata
from importlib.util import find_spec
from pathlib import Path

import yaml
from ansible import constants
from ansible.release import __version__

OLDEST = (2, 22)
"""The first ansible-core that supports `PYTHON`."""
PYTHON = (3, 15)
"""What the package needs. An older one may find it all the same, in a checkout, but can't compile it."""
CODE = "shardwright-missing"
VERSION = tuple(int(part) for part in __version__.split(".")[:3] if part.isdigit())
COLLECTION = Path(__file__).resolve().parents[2]

_WAYS = """\
  hint: leave this Ansible as it is. Make an environment with Python 3.15 or newer, from shardwright's checkout or wheel:
      python3.15 -m venv ~/shardwright && ~/shardwright/bin/pip install '.[ansible]'
    Then either:
    - run the same playbook and inventory with  ~/shardwright/bin/ansible-playbook
    - or, as under AWX, let a task on localhost run  ~/shardwright/bin/shardwright deploy SPEC.yml --inventory INVENTORY
    The manual has that task:  ~/shardwright/bin/shardwright explain ansible"""


def has_default_callback():
    """Whether stdout is for people. That of another callback may be parsed, so our own lines must stay out of it."""
    return constants.DEFAULT_STDOUT_CALLBACK in ("default", "ansible.builtin.default")


def _obstacle():
    if VERSION < OLDEST:
        return f"this is ansible-core {__version__}, but the collection needs {OLDEST[0]}.{OLDEST[1]} or newer"
    if sys.version_info < PYTHON:
        found = f"ansible-core {__version__} runs on Python {platform.python_version()}"
        return f"{found}, but shardwright needs {PYTHON[0]}.{PYTHON[1]} or newer"
    if find_spec("shardwright") is None:
        return f"ansible-core {__version__} runs in {sys.executable}, and shardwright is not installed there"
    return ""


def _collection_version():
    manifest = COLLECTION / "MANIFEST.json"  # ansible-galaxy writes it in place of galaxy.yml
    if manifest.exists():
        return yaml.safe_load(manifest.read_text("utf-8"))["collection_info"]["version"]
    return yaml.safe_load((COLLECTION / "galaxy.yml").read_text("utf-8"))["version"]


def _other_version():
    """The error for a collection of another release. It calls the package's internals, which change with each one."""
    top, package = COLLECTION.parents[2], Path(find_spec("shardwright").origin).resolve().parent
    if package.parent in (top, top / "src"):
        return ""  # both are from one wheel or checkout
    ours, theirs = _collection_version(), metadata.version("shardwright")
    if ours == theirs:
        return ""
    return f"""\
[{CODE}] the collection in {COLLECTION} is {ours}, but the Python package shardwright is {theirs}. They must be the same
  hint: either:
    - use the collection that comes with the package: delete that directory, and its entry in requirements.yml
    - or pin it to {theirs} in requirements.yml, and run  ansible-galaxy collection install -r requirements.yml --force
    - or install shardwright {ours} for {sys.executable}"""


MISSING = f"[{CODE}] {reason}\n{_WAYS}" if (reason := _obstacle()) else _other_version()
"""The whole error; empty if there is none."""
