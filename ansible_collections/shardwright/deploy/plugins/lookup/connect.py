# SPDX-License-Identifier: Apache-2.0
"""What clients need to connect; the work is `shardwright.frontends.ansible.connect_data`."""

from __future__ import annotations

DOCUMENTATION = r"""
name: connect
short_description: The addresses and the login of a shardwright deployment, for its clients
author: The shardwright authors (@shardwright)
description:
  - Returns the fields of C(shardwright connect --json). It works on any host, also if C(--tags) or C(--limit) leave out
    the deploy.
  - It needs no server, and no password unless you ask for it. Only if the spec has spares, it asks the servers which of
    them are members. If it can't, it warns, and C(may_include_spares) is true.
requirements:
  - the Python package shardwright, where ansible-core is installed
options:
  _terms:
    description:
      - Groups whose hosts have C(shardwright_spec), or one host of each deployment.
      - Default is the deployment whose spec the current host has, else the only one in the inventory.
  spec:
    description: Path of cluster.yml, or a mapping with its fields, in place of C(shardwright_spec).
    type: raw
  user:
    description: The user that clients log in as. Default is C(default); if that is off, the only user with the role C(app).
    type: str
  password:
    description: Whether to add the password in clear text, as C(password) and in each URL. Use it with C(no_log).
    type: bool
    default: false
"""

EXAMPLES = r"""
- name: Configure the application
  ansible.builtin.copy:
    content: "REDIS_URLS={{ lookup('shardwright.deploy.connect', 'cache').client_urls | join(',') }}\n"
    dest: /etc/app.env
    mode: "0644"
"""

RETURN = r"""
_raw:
  description: One dictionary for each deployment.
  type: list
  elements: dict
"""

from typing import Any

from ansible.errors import AnsibleLookupError
from ansible.plugins.lookup import LookupBase
from ansible.utils.display import Display
from ansible_collections.shardwright.deploy.plugins.plugin_utils.requirements import MISSING

if not MISSING:
    from ansible_collections.shardwright.deploy.plugins.plugin_utils.evaluating import LookupVariables
    from ansible_collections.shardwright.deploy.plugins.plugin_utils.running_play import plain

    from shardwright.errors import ShardwrightError
    from shardwright.frontends.ansible import connect_data
    from shardwright.report.output import shown

_OPTIONS = ("spec", "user", "password")


class LookupModule(LookupBase):
    """`shardwright.frontends.ansible.connect_data.connection`."""

    def run(self, terms: list[Any], variables: Any = None, **kwargs: Any) -> list[Any]:
        """One connection a term."""
        if MISSING:
            raise AnsibleLookupError(MISSING)
        if unknown := [name for name in kwargs if name not in _OPTIONS]:
            # Ansible would ignore it, and the application would get the login of another user.
            raise AnsibleLookupError(shown(f"{unknown[0]} is no option of this lookup; it has {', '.join(_OPTIONS)}"))
        self.set_options(var_options=variables, direct=kwargs)
        options = {name: self.get_option(name) for name in _OPTIONS}
        play = LookupVariables(variables, self._loader)
        try:
            return [plain(connect_data.connection(play, str(group), _warn, **options)) for group in terms or [""]]
        except ShardwrightError as error:
            raise AnsibleLookupError(shown(str(error))) from None


def _warn(text: str) -> None:
    Display().warning(shown(text))
