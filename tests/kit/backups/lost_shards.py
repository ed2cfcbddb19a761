"""Lose whole shards of real servers, and restore them."""

from __future__ import annotations

import shutil
from collections.abc import Collection
from dataclasses import replace

from tests.kit.backups.commands import Site
from tests.kit.loopback.clusters import codes

from shardwright.app.backup.chosen_set import chosen_set
from shardwright.app.backup.owner import owner_of
from shardwright.app.deploy.stages import Deploy
from shardwright.app.environment import load
from shardwright.app.front_end import FrontEnd
from shardwright.app.open_session import open_session
from shardwright.app.request import Into, Request
from shardwright.app.restore.lost_shards import LostShardsDeploy
from shardwright.app.run import run_stages
from shardwright.model.run import Command


def lose(site: Site, *slots: int) -> list[int]:
    """Replace all servers of these slots by empty ones. Returns their ports."""
    with site.clients() as clients:
        ports = [node.port for slot in slots for node in clients.nodes_manager.slots_cache[slot]]
    lost = [server for server in site.made.servers if server.port in ports]
    for server in lost:
        server.kill()
    for server in lost:
        shutil.rmtree(server.directory)
        server.start()
    return ports


def restore(site: Site, *allow: str, backups: bool = True, errors: Collection[str] = (), folder: str = "") -> set[str]:
    """Deploy with the backups, and find no errors but these. Returns the codes of the findings."""
    here, server = site.directory, site.made.servers[0].binary
    request = Request(Command.APPLY, allow=("loses-shard", *allow), restart=False, reports=here, server=server)
    with open_session(load(here / "cluster.yml"), request, FrontEnd()) as session:
        deploy = Deploy(session)
        if backups:
            of_lost = replace(request, into=Into.LOST_SHARDS)
            owner = owner_of(session.environment, session.platform)
            chosen = chosen_set(here / "sets" / folder, owner, of_lost, session.progress)
            source, _ = session.resources.enter_context(chosen)
            deploy = LostShardsDeploy(session, source=source)
        report = run_stages(session, [lambda _: deploy.apply()]).report
    assert (report.healthy, codes(report, "error")) == (not errors, {*errors}), report
    return {finding.code for finding in report.findings}
