"""The files of a verb's role. Its README is written by hand, except for the part between two marks."""

from __future__ import annotations

from pathlib import Path

from scripts.verb_files.ansible_text import (
    AUTHOR,
    COLLECTION,
    GENERATED,
    PATHS,
    as_yaml,
    documented_options,
    example_lines,
)
from scripts.verb_files.meanings import as_cell

from shardwright.frontends.ansible.runs import role_of, variable_of
from shardwright.model.run import Command

SPEC = {"description": "Path of cluster.yml on the control machine, or a mapping with its fields.", "type": "raw"}
BEGIN, END = f"<!-- {GENERATED} -->\n", "<!-- End of the generated part. -->\n"

INCLUDE = """\
# Ansible evaluates `when` of a task with run_once only for the first host. An include evaluates it for each host.
# `run_once: false` overrides the user's own run_once, with which the recap would show only the first host.
- name: {role.title}
  ansible.builtin.include_tasks: once.yml
  run_once: false
  register: {command}_result
"""

TASKS = """\
# The module reads the variables shardwright_* itself.
- name: {role.title} # noqa: run-once[task]
  shardwright.deploy.{role.module}:
  run_once: true
  any_errors_fatal: true
  register: {command}_result
  vars:
    shardwright_reporting_hosts: {command}_result

- name: Keep the result of the run # noqa: run-once[task]
  ansible.builtin.set_fact:
    {command}_result: "{{{{ {command}_result.run | default({command}_result) }}}}"
  run_once: true
  delegate_facts: false

- name: Show the result of each host
  shardwright.deploy.host_result:
    name: {command}_result
  run_once: false
  any_errors_fatal: true
"""

USAGE = """\

```yaml
- name: {role.title}
  hosts: shardwright
  gather_facts: false
  roles:
    - role: shardwright.deploy.{command}
{example}```

| variable | meaning |
|---|---|
{rows}
{paths} The role registers `{command}_result`;
`ansible-doc shardwright.deploy.{role.module}` lists its fields.

"""


def role_files(command: Command) -> dict[Path, str]:
    """The text of each file."""
    folder = COLLECTION / "roles" / command
    head = f"---\n# {GENERATED}\n"
    return {
        folder / "meta/main.yml": head + as_yaml(_meta(command)),
        folder / "meta/argument_specs.yml": head + as_yaml(_argument_specs(command)),
        folder / "tasks/main.yml": head + INCLUDE.format(role=role_of(command), command=command),
        folder / "tasks/once.yml": head + TASKS.format(role=role_of(command), command=command),
        folder / "README.md": _readme(command, folder / "README.md"),
    }


def _meta(command: Command) -> dict[str, object]:
    galaxy_info = {
        "role_name": command.value,
        "namespace": "shardwright",
        "author": AUTHOR,
        "description": role_of(command).title,
        "license": "Apache-2.0",
        "min_ansible_version": "2.22",
        "platforms": [{"name": "Debian", "versions": ["bookworm", "trixie"]}],
        "galaxy_tags": ["redis", "valkey", "cluster"],
    }
    return {"galaxy_info": galaxy_info, "dependencies": []}


def _variables(command: Command) -> dict[str, dict[str, object]]:
    options: dict[str, dict[str, object]] = {"spec": {**SPEC}, **documented_options(command)}
    return {variable_of(command, name): option for name, option in options.items()}


def _argument_specs(command: Command) -> dict[str, object]:
    role = role_of(command)
    main = {
        "short_description": role.title,
        "description": [role.description, PATHS],
        "author": AUTHOR,
        "options": _variables(command),
    }
    return {"argument_specs": {"main": main}}


def _readme(command: Command, path: Path) -> str:
    role = role_of(command)
    if path.exists():
        before, rest = path.read_text("utf-8").split(BEGIN)
        _, after = rest.split(END)
    else:
        before, after = f"# shardwright.deploy.{command}\n\n{role.description}\n\n", ""
    rows = "".join(
        f"| `{name}` | {as_cell(str(option['description']))} |\n" for name, option in _variables(command).items()
    )
    example = example_lines(command, "      shardwright_")
    usage = USAGE.format(role=role, command=command, example=example, rows=rows, paths=PATHS)
    return before + BEGIN + usage + END + after
