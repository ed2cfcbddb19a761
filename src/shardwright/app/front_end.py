"""`FrontEnd`: what the command line, pyinfra or Ansible gives to a run, apart from the request."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from shardwright.app.session import Session, warn_on_stderr
from shardwright.errors import ShardwrightError
from shardwright.model.deploy_stage import DeployStage
from shardwright.model.option_words import Wording
from shardwright.model.progress import Progress, no_progress
from shardwright.model.run import Command
from shardwright.platforms.hosts.platform import LIMITED
from shardwright.platforms.hosts.state.host_findings import LeftOut
from shardwright.spec.model import HostSpec

if TYPE_CHECKING:
    from shardwright.platforms.hosts.control.connections import Connections


@dataclass(frozen=True, slots=True)
class Operations:
    """The user's own steps for each host of a reboot, in place of a command.

    Attributes:
        identity: a text that changes when they change.
        run: does them on a host, within so many seconds. Raises `ApplyError` ``reboot-command-failed``.
    """

    identity: str
    run: Callable[[HostSpec, float], None]


@dataclass(frozen=True, slots=True)
class FrontEnd:
    """What a front end gives to a run.

    Attributes:
        connections: its connections to the hosts; None: the run logs in by itself, where it needs to.
        hosts: names of the hosts that take part; None: all.
        left_out: how the report explains that the others were left out.
        unsettled: names of the hosts on which the user's own steps come first. These may still supply what is missing
            there, so a preview only warns of it.
        earlier: verbs that come first for the same cluster, and would change something. A preview only warns of what
            they may still supply.
        progress: receives progress events.
        warn: called with warnings that are not part of the result.
        wording: replaces options in the text of errors by those of the front end.
        records: whether the run writes reports. A preview never does.
        begun: called with the session before the first stage, for `interrupt`.
        stage_begins: see `StageRecord.begins`.
        operations: the user's own steps for each host of a reboot.
        lost_hosts: why it has lost hosts of a deploy. The run ends with this error, after it has rescued their shards.
        unreachable: the error of each of `hosts` that it has tried in vain to log in to, by name. The run does not try.
    """

    connections: Connections | None = None
    hosts: Collection[str] | None = None
    left_out: LeftOut = LIMITED
    unsettled: Collection[str] = ()
    earlier: Collection[Command] = ()
    progress: Progress = no_progress
    warn: Callable[[str], object] = warn_on_stderr
    wording: Wording = str
    records: bool = True
    begun: Callable[[Session], object] = id
    stage_begins: Callable[[DeployStage], object] = id
    operations: Operations | None = None
    lost_hosts: ShardwrightError | None = None
    unreachable: Mapping[str, ShardwrightError] = field(default_factory=dict)
