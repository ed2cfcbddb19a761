"""The login that Ansible's configuration gives to all hosts, such as `remote_user` in ansible.cfg."""

from __future__ import annotations

import os
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

SETTINGS = {
    "remote_user": "user",
    "port": "port",
    "private_key_file": "key",
    "host_key_checking": "strict_host_key",
    "ssh_args": "args",
    "ssh_common_args": "common_args",
    "ssh_extra_args": "extra_args",
}
"""The settings of Ansible's ssh plugin, and their fields in `spec.inventory.VARIABLES`."""
DUMP = ("dump", "--type", "connection", "ssh", "--only-changed", "--format", "json")
"""The arguments with which `ansible-config` prints them."""
_FILES = ("ansible.cfg", "~/.ansible.cfg", "/etc/ansible/ansible.cfg")
_VARIABLES = ("ANSIBLE_CONFIG", "ANSIBLE_REMOTE_", "ANSIBLE_PRIVATE_KEY_", "ANSIBLE_HOST_KEY_", "ANSIBLE_SSH_")


def is_configured() -> bool:
    """Whether Ansible may have such settings. To ask it takes a second."""
    has_file = any(os.path.exists(os.path.expanduser(file)) for file in _FILES)
    return has_file or any(name.startswith(_VARIABLES) for name in os.environ)


def settings_in(dump: Any) -> dict[str, Sequence[Any]]:
    """Value and origin of each setting, from the JSON that `DUMP` gives."""
    rows = (row for plugin in dump for listed in plugin.values() for row in listed)
    return {row["name"]: (row["value"], row["origin"]) for row in rows if row["name"] in SETTINGS}


def login_of(settings: Mapping[str, Sequence[Any]]) -> dict[str, Any]:
    """The fields for the settings that the user has made. Each has a value and an origin."""
    login = {}
    for name, (value, origin) in settings.items():
        if origin == "default" or value is None or value == "":
            continue
        if name != "private_key_file":
            login[SETTINGS[name]] = value
        elif os.path.isfile(key := _key_file(str(value), str(origin))):  # ssh passes over a missing one
            login["key"] = str(key)
    return login


def _key_file(value: str, origin: str) -> Path:
    """A relative path in a file starts at the directory of that file."""
    directory = os.path.dirname(origin) if os.path.isabs(origin) else os.getcwd()
    return Path(directory, os.path.expanduser(os.path.expandvars(value)))
