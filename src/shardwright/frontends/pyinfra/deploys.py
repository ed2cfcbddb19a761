"""The functions that the scripts in `deploy/` call. Each runs operations in a fixed order.

The order matters: every host is inspected before any host is changed. pyinfra waits for all hosts between two
operations, and the run stops there if one has failed.
"""

from __future__ import annotations

from pyinfra import host

from shardwright.frontends.pyinfra import form, operations
from shardwright.frontends.pyinfra import prune_engines as pruning
from shardwright.frontends.pyinfra.run_state import current_host, run_of
from shardwright.frontends.pyinfra.verbs import begin
from shardwright.model.run import Command
from shardwright.platforms.hosts.changes.plan import Stage
from shardwright.platforms.hosts.changes.prune_engines import Pruning
from shardwright.platforms.hosts.changes.removal import Removal


def cluster() -> None:
    """The main deploy: turns bare hosts into a proved cluster. On Kubernetes, one operation does everything."""
    run = begin(Command.DEPLOY)
    if not run.hosts:
        if run.rebuild is not None:
            _restore()
        form.form(name="Make the pods, form and verify the cluster")
        return
    operations.lock(name="Take the cluster's lock")
    operations.look(name="Look at the hosts")
    if run.rebuild is not None:
        _restore()
    if host.data.get("plan") is not None:
        form.check_saved_plan(name="Check that the plan still fits")
    form.prepare_running_servers(name="Check settings and passwords")
    for stage in host.loop(Stage):  # type: ignore[no-untyped-call]
        operations.bring(name=stage.value, stage=stage)
    form.form(name="Form and verify the cluster")
    operations.copy_node_lists(name="Back up nodes.conf")
    operations.write_final_files(name="Finish configuration")


def _restore() -> None:
    """Turns hosts without data into a cluster with the data of a backup. Clients can't log in yet."""
    from shardwright.frontends.pyinfra import rebuild  # most deploys don't need its imports

    if not run_of(current_host()[1]).hosts:
        rebuild.fill(name="Make the pods and restore the backup")
        return
    rebuild.check_hosts(name="Check that the hosts have no data")
    for stage in host.loop(Stage):  # type: ignore[no-untyped-call]
        operations.bring(name=stage.value, stage=stage)
    rebuild.fill(name="Form the cluster and restore the backup")
    operations.look(name="Look at the hosts again")


def verify() -> None:
    """Verifies the cluster without changes on any host."""
    if begin(Command.VERIFY).hosts:
        operations.look(name="Look at the hosts")
    form.verify(name="Verify the cluster")


def remove() -> None:
    """Removes what was deployed. Deletes data only if ``--data confirm_data=NAME`` names the cluster."""
    with_data = begin(Command.REMOVE).with_data
    operations.lock(name="Take the cluster's lock")
    operations.look(name="Look at the hosts", judge=False)
    for stage in host.loop(Removal):  # type: ignore[no-untyped-call]
        operations.remove(name=stage.value, stage=stage, with_data=with_data)
    operations.report_leftovers(name="List what stays")
    operations.record(name="Write the report")


def prune() -> None:
    """Removes unused versions of bundled engines, except the newest. ``--data keep=N`` says how many stay."""
    keep = begin(Command.PRUNE).keep
    operations.lock(name="Take the cluster's lock")
    operations.look(name="Look at the hosts", judge=False)
    pruning.remove_old_versions(name=Pruning.VERSIONS.value, keep=keep)
    operations.record(name="Write the report")
