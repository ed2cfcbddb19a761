"""The use case `rebuild` on Kubernetes: new pods get the data of a backup before clients can log in."""

from __future__ import annotations

import time

from shardwright.app.deploy import deploy
from shardwright.app.kubernetes.platform import open_pods
from shardwright.app.restore.rebuild import Rebuild, fill, require_opening
from shardwright.app.run_and_record import Done
from shardwright.app.session import Options, Progresses, Session
from shardwright.errors import ShardwrightError
from shardwright.model.run import Command
from shardwright.platforms.kubernetes.control.restores import is_closed
from shardwright.platforms.kubernetes.control.volumes import read_claims


def rebuild_pods(rebuild: Rebuild, options: Options, progress: Progresses) -> Done:
    """Run `fill_pods`, then let clients in and verify. For errors, see there and `deploy`."""
    began = time.time()
    fill_pods(rebuild, options, progress)
    with open_pods(rebuild.opening, lock=True, restart=True, creates_pods=True, allowed=options.allow) as (there, pods):
        session = Session(there, pods, Command.DEPLOY, options, progress, began)
        session.admitted, session.found = rebuild.steps, rebuild.findings
        return deploy(session)


def fill_pods(rebuild: Rebuild, options: Options, progress: Progresses) -> None:
    """Start pods that refuse clients, and restore the backup into them. A deploy of `rebuild.opening` must follow.

    Raises:
        ShardwrightError: the cluster has volumes of its own, or see `fill`. The run is recorded.
    """
    with open_pods(rebuild.closed, lock=True, restart=True, creates_pods=True, allowed=options.allow) as (there, pods):
        session = Session(there, pods, Command.DEPLOY, options, progress)
        try:
            with session.locked():
                claims = read_claims(pods.api, there.spec)
                if claims and not is_closed(pods.api, there.spec.name):
                    pods.running()  # finds their addresses
                    require_opening(session, f"there are {len(claims)} volume claims, such as {min(claims)}")
                else:
                    fill(session, rebuild)
        except ShardwrightError as error:
            session.fail(error)
            raise
        rebuild.steps = (*(f"{place}: {text}" for place, text in pods.changes()), *rebuild.steps)
