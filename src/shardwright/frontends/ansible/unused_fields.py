"""What the spec asks for, and a role does not do. A run says so, because the user would rely on it."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace
from pathlib import Path, PurePath
from typing import Any

from shardwright.app.environment import Environment
from shardwright.frontends.ansible.members import PlayCluster
from shardwright.frontends.ansible_options import for_jobs
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.wording import listed
from shardwright.spec.local_files.regular_files import decoded
from shardwright.spec.model import HostSpec
from shardwright.spec.text.yaml_lines import read_yaml
from shardwright.spec.values.jump_host import jump_of, strictness

ENABLED_TIMERS = Path("/etc/systemd/system/timers.target.wants")
_INSTEAD = {
    "user": "ansible_user",
    "port": "ansible_port",
    "key": "ansible_ssh_private_key_file",
    "known_hosts": "-o UserKnownHostsFile=FILE in ansible_ssh_common_args",
    "strict_host_key": "-o StrictHostKeyChecking=... in ansible_ssh_common_args",
    "jump": "-o ProxyJump=HOST in ansible_ssh_common_args",
    "config": "-F FILE in ansible_ssh_common_args",
}
"""What Ansible reads in place of each field of `ssh`."""


def schedule_note(environment: Environment) -> str:
    """What installs the jobs of the section `backup`; empty if there is none, or if this machine runs them."""
    spec = environment.spec
    if spec.backup is None or (ENABLED_TIMERS / f"shardwright-backup-{spec.name}.timer").exists():
        return ""
    if spec.kubernetes is not None:
        jobs, command = "CronJobs", f"shardwright backup schedule {ENVIRONMENT} --image IMAGE --out jobs"
    else:
        jobs, command = "timers", f"shardwright backup schedule {ENVIRONMENT} --out units"
    return replace(environment, ansible_options=lambda: for_jobs(environment.ansible_options())).worded(
        f"note: backup.schedule is {spec.backup.period}, but no role installs the {jobs} for backups and drills. If you "
        f"have none yet, write them with  {command}  and install them as this shows:  "
        "shardwright explain backup-schedule"
    )


def login_warnings(cluster: PlayCluster) -> Iterator[str]:
    """A warning for each field of `ssh` that the spec sets, and that Ansible's own login to a host does not follow."""
    written = read_yaml(decoded(cluster.environment.content)).data
    hosts_of: dict[str, list[str]] = {}
    for host in cluster.environment.spec.hosts:
        fields = {field: value for field, value in _login_of(written, host).items() if field in _INSTEAD}
        name = cluster.name_of(host) if fields else None
        if name is None or name not in cluster.play.hosts or cluster.play.transport(name) != "ssh":
            continue
        command = b" ".join(cluster.play.ssh_command(name)).decode(errors="replace")
        for field, value in fields.items():
            if not _is_followed(field, value, host, command):
                hosts_of.setdefault(field, []).append(name)
    for field, names in hosts_of.items():
        yield (
            f"ssh.{field} of the spec has no effect on {listed(names)}, because Ansible logs in with its own settings; "
            f"hint: set {_INSTEAD[field]}, or remove the field"
        )


def _login_of(written: Any, host: HostSpec) -> dict[str, object]:
    """The fields of `ssh` that the spec itself has for a host. `HostSpec.ssh` also has those of the inventory."""
    fields = dict(written.get("ssh") or {})
    for entry in written["hosts"] if isinstance(written.get("hosts"), list) else ():
        if isinstance(entry, Mapping) and entry.get("name") == host.name:
            fields |= entry.get("ssh") or {}
    return fields


def _is_followed(field: str, value: object, host: HostSpec, command: str) -> bool:
    """Whether this command line of ssh does what the field says."""
    match field:
        case "user":
            return f'User="{value}"' in command
        case "port":
            return f"Port={value} " in command or (str(value) == "22" and "Port=" not in command)
        case "jump":
            return not jump_of(host) or any(word in command for word in ("ProxyJump", "ProxyCommand", " -J"))
        case "strict_host_key":
            is_lax = any(f"StrictHostKeyChecking={word}" in command for word in ("no", "accept-new"))
            return is_lax != (strictness(host) == "yes")
    return PurePath(str(value)).name in command  # the spec's paths start at another directory
