"""The environment of a command whose spec is in an Ansible inventory. It is read, and reached, as in a role."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import closing
from dataclasses import replace

from shardwright.app.environment import Environment
from shardwright.errors import OptionError, PlanError, Problem, SpecError, choices
from shardwright.frontends.ansible import members, play_values, specs
from shardwright.frontends.ansible.connections import PlayConnections
from shardwright.frontends.ansible.deployments import SPEC, Deployment
from shardwright.frontends.ansible.play import Evaluator, Play
from shardwright.frontends.ansible_options import EXTRA_VARS

_UNSEEN = "a command does not see a play's vars, vars_files, roles or facts"
_WAYS = (
    f"if a file has it:  {EXTRA_VARS} @FILE",
    "if the group_vars beside your playbook have it:  --playbook-dir DIRECTORY",
)


def environment_of(play: Play, deployment: Deployment, words: Sequence[str], *, passwords: bool) -> Environment:
    """Load the deployment. `words` are the options with which the command has named it.

    Raises:
        ShardwrightError: the spec has mistakes, or a password is missing or differs between two places.
    """
    loaded = members.load(play, deployment.source, deployment.holders, may_install=True, passwords=passwords)
    name_of = members.Members(play, loaded).name_of

    def new_connections() -> closing[PlayConnections]:
        connections = PlayConnections(play, name_of)
        connections.sudo_as_in_spec()  # most repositories have `become` in the play
        return closing(connections)

    def with_passwords() -> Environment:
        return environment_of(play, deployment, words, passwords=True)

    read_again = None if passwords else with_passwords
    return replace(loaded, ansible_options=lambda: tuple(words), new_connections=new_connections, read_again=read_again)


def explain_missing_passwords(play: Evaluator, deployment: Deployment) -> None:
    """For a spec that could not be loaded. Its own error knows only the environment as the place of a password.

    Raises:
        ShardwrightError: ``password-env-missing`` or ``ansible-variable-undefined``.
    """
    hosts = deployment.members or deployment.holders
    for name in specs.secret_names(deployment.source):
        # A name in another form may be the password itself, which the spec's error does not print.
        if not name.isupper() or play_values.secret(play, name, [hosts]) is not None:
            continue
        for variable in (name, name.lower()):
            play.evaluate(hosts[0], variable, play.written(hosts[0], variable))
        found = f"no variable {name.lower()} of {hosts[0]}, and no {name} in the environment; {_UNSEEN}"
        hint = choices("define it in the group_vars of the cluster, for example from your vault", *_WAYS)
        raise SpecError([Problem("password-env-missing", "", found, "the password in one of them", hint)], file=SPEC)


def without_spec(hosts: Sequence[str]) -> OptionError:
    """The error if none of these hosts has a spec."""
    which = f"{hosts[0]} has no" if len(hosts) == 1 else f"none of {len(hosts)} hosts has a"
    hint = choices(
        f"define {SPEC} in the group_vars of the cluster", *_WAYS, "if the spec is a file, name it after the command"
    )
    return OptionError("spec-missing", f"{which} variable {SPEC} in the inventory; {_UNSEEN}", hint=hint)


def only_in_play(host: str, name: str, words: str) -> PlanError:
    """The error for a variable whose template needs something that the inventory lacks. `words` are Ansible's."""
    text = f"{name} of {host} needs something that the inventory does not have ({words}); {_UNSEEN}"
    hint = choices(
        "define it in the group_vars or host_vars of the cluster",
        *_WAYS,
        "if it is a fact: set fact_caching in ansible.cfg, and let a play gather the facts",
    )
    return PlanError("ansible-variable-undefined", text, hint=hint)
