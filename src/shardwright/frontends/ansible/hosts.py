"""`look` and `bring`: inspect a host and apply its changes. Their results are values that Ansible can show.

Each call inspects the host again and uses only that. Results contain only text, because an inspection contains hashes
of files with passwords, which must not get into the variables of a play. A new inspection also costs less than a
decision on old data.
"""

from __future__ import annotations

import base64
import shlex
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext
from dataclasses import asdict, replace
from functools import partial
from pathlib import Path
from typing import Any

from shardwright.app import environment
from shardwright.app.environment import Environment
from shardwright.app.hosts import check_passwords, nodes_conf_copies
from shardwright.app.hosts.configure_host import apply_changes as bringing
from shardwright.app.hosts.configure_host import inspect_host
from shardwright.app.hosts.hosts_over_ssh import hosts_platform
from shardwright.app.request import Request
from shardwright.app.run_options import read_consents
from shardwright.app.session import Session
from shardwright.errors import PlanError, ShardwrightError, merged
from shardwright.frontends.ansible import play_lock
from shardwright.frontends.ansible.host_results import seats_by_name
from shardwright.frontends.ansible.remote_script import Remote, Run
from shardwright.frontends.ansible.results import Result
from shardwright.model.run import Command, Verdict
from shardwright.platforms.hosts.blueprint.model import File
from shardwright.platforms.hosts.changes import batch_limits, restarts
from shardwright.platforms.hosts.changes.actions import ReloadManager
from shardwright.platforms.hosts.changes.plan import Change, Stage
from shardwright.platforms.hosts.changes.removal import unused_certificates
from shardwright.platforms.hosts.control.host_access import HostAccess, HostInspection
from shardwright.spec.model import HostSpec

STAGES: Mapping[str, Stage] = {stage.name.lower(): stage for stage in Stage}
_GROUPS = (
    (Stage.ENGINE,),
    (Stage.MOUNTS,),
    (Stage.OWNERSHIP, Stage.FILES, Stage.KERNEL),
    (Stage.SERVICES,),
    (Stage.IDENTITIES,),
)
"""Stages that are planned and applied together. Only installing and mounting change what later stages depend on."""


class _Task:
    """One host, during one Ansible task."""

    def __init__(self, loaded: Environment, host: str, run: Run, allow: Sequence[str] = (), play: int = 0) -> None:
        self.environment = loaded
        self.inspection = HostInspection(host_of(loaded, host))
        self.access = HostAccess(loaded.spec, loaded.blueprints, Remote(run))
        self._request = Request(Command.DEPLOY, allow=tuple(allow))
        self._require_lock = partial(play_lock.require, loaded.path, play)

    def look(self, *, needs_consent: bool) -> None:
        """Inspects the host. See `inspect_host`.

        Raises:
            ShardwrightError: the host can't be inspected, or must not be changed.
        """
        with self._session() as session:
            errors = inspect_host(session, self.access, self.inspection, needs_consent=needs_consent)
        if errors:
            raise merged(errors, subject="checks")

    def bring(self, found: Sequence[Change], wait: int) -> list[str]:
        """Applies these changes; returns their descriptions."""
        before = len(self.inspection.changes)
        try:
            with self._session() as session:
                session.request = replace(session.request, apt_lock_wait=wait)
                bringing(session, self.access, self.inspection, found)
        except ShardwrightError as error:
            error.changes = tuple(self.inspection.changes) or None  # None: earlier tasks may have changed something
            raise
        return self.inspection.changes[before:]

    def starts(self) -> dict[str, dict[str, Any]]:
        """How the running servers of this host were started, by seat. `cluster` uses it to decide on restarts."""
        found = restarts.start_states(*self.inspection.blueprint_and_state)
        return {seat.name: asdict(start) | {"named": sorted(start.named)} for seat, start in found.items()}

    @contextmanager
    def _session(self) -> Iterator[Session]:
        with hosts_platform(self.environment) as platform:
            yield Session(self.environment, platform, self._request, require_lock=self._require_lock)


def host_of(loaded: Environment, name: str) -> HostSpec:
    """The host with this name.

    Raises:
        PlanError: ``host-unknown``.
    """
    for host in loaded.spec.hosts:
        if host.name == name:
            return host
    known = ", ".join(h.name for h in loaded.spec.hosts)
    raise PlanError(
        "host-unknown",
        f"{loaded.path} names no host {name!r}; it has {known}",
        hint="name hosts in the inventory as in cluster.yml, or set the variable shardwright_host",
    )


def look(
    spec: str,
    host: str,
    run: Run,
    *,
    stages: Sequence[str] = tuple(STAGES),
    allow: Sequence[str] = (),
    lock: AbstractContextManager[None] | None = None,
) -> Result:
    """Inspects a host and reports problems before anything is changed anywhere.

    Args:
        spec: path of cluster.yml.
        host: its name there.
        run: runs commands on the host.
        stages: stages that will follow. If that is only `mounts` and cluster.yml has none, the host is not contacted.
            If none follows, no hazard needs consent.
        allow: names of allowed hazards.
        lock: takes the cluster's lock during the inspection; unused if the host is not contacted.

    Returns:
        The needed changes in words, by stage, and what the report needs to know about the host.

    Raises:
        ShardwrightError: the host can't be inspected, or must not be changed.
    """
    loaded = environment.load(Path(spec).resolve())
    if set(stages) == {"mounts"} and not loaded.spec.mounts:
        return {"changed": False, "host": host, "wanted": {}}
    task = _Task(loaded, host, run, read_consents(allow))
    with lock or nullcontext():
        task.look(needs_consent=bool(stages))
    (blueprint, state), found = task.inspection.blueprint_and_state, task.inspection.wanted()
    return {
        "changed": False,
        "host": host,
        "wanted": {name: [c.text for c in found.of(stage)] for name, stage in STAGES.items()},
        "starts": task.starts(),
        "unkept": [i.name for i in blueprint.servers if not state.nodes_of(i.endpoint.port).same],
        "rewritten": [i.name for i in check_passwords.servers_with_new_config(blueprint, state)],
        "deferred": list(found.deferred),
        "unused": [change.text for change in unused_certificates(blueprint, state)],
        "clock": list(task.inspection.clock),
        "notes": [[code, text] for text, code in task.inspection.warnings.items()],
        "warnings": [f"{host}: {text} [{code}]" for text, code in task.inspection.warnings.items()],
    }


def bring(
    spec: str,
    host: str,
    run: Run,
    *,
    stages: Sequence[str],
    looked: Mapping[str, Any] | None = None,
    settled: bool = False,
    allow: Sequence[str] = (),
    check: bool = False,
    diff: bool = False,
    apt_lock_wait: int = batch_limits.LOCK_WAIT_SECONDS,
    play: int = 0,
) -> Result:
    """Applies the changes that a host needs for its blueprint, limited to `stages`.

    Args:
        spec: path of cluster.yml.
        host: its name there.
        run: runs commands on the host.
        stages: names in `STAGES`; applied in the order of `STAGES`.
        looked: result of `look` in this play. If it has no changes for these stages, the host is not contacted.
        settled: whether the servers already run with the wanted `appendonly`, so that the files may contain it. Then
            only a host whose `looked` has deferred that change is contacted.
        allow: names of allowed hazards.
        check: whether to only report the changes.
        diff: whether to report differences of files.
        apt_lock_wait: seconds to wait for another process that installs packages.
        play: process ID of the play, which may hold the cluster's lock.

    Raises:
        ShardwrightError: the host can't be inspected, must not be changed, or a change failed.
    """
    if not _needed(looked or {}, stages, settled):
        return {"changed": False, "host": host, "done": []}
    task = _Task(environment.load(Path(spec).resolve()), host, run, read_consents(allow), play)
    task.look(needs_consent=True)
    chosen = frozenset(STAGES[name] for name in stages)
    done: list[str] = []
    shown: list[dict[str, str]] = []
    for group in _GROUPS:
        if found := _of(task.inspection, settled, chosen.intersection(group), chosen):
            shown += _differences(task, found) if diff else []
            done += [c.text for c in found] if check else task.bring(found, apt_lock_wait)
    result: Result = {"changed": bool(done), "host": host, "done": done, "starts": task.starts()}
    return result | ({"diff": shown} if shown else {})


def keep(
    spec: str,
    host: str,
    run: Run,
    *,
    formed: Mapping[str, Any],
    looked: Mapping[str, Any] | None = None,
    play: int = 0,
) -> Result:
    """Updates the copies of nodes.conf on a host, if the cluster has changed or the copies are outdated.

    Also removes certificates that are no longer used. A play that leaves hosts out does not switch TLS off, and keeps them.

    Args:
        spec: path of cluster.yml.
        host: its name there.
        run: runs commands on the host.
        formed: result of `cluster.form` in this play; without a list of nodes in it, nothing is copied.
        looked: result of `look`. If all copies were current and the cluster did not change, the host is not contacted.
        play: process ID of the play, which may hold the cluster's lock.

    Raises:
        ShardwrightError: the host can't be inspected, or copying failed.
    """
    ids, changed = formed.get("nodes", {}), bool(formed.get("changed"))
    whole = formed.get("verdict") == Verdict.PROVED and all(f["code"] != "host-left-out" for f in formed["findings"])
    stale = bool(ids) and not (looked and not changed and looked.get("unkept") == [])
    if not stale and not (whole and (not looked or looked.get("unused"))):
        return {"changed": False, "host": host, "done": []}
    loaded = environment.load(Path(spec).resolve())
    task = _Task(loaded, host, run, play=play)
    task.look(needs_consent=False)
    known = seats_by_name(loaded.servers)
    who = {known[name]: str(node) for name, node in ids.items() if name in known}
    seen = task.inspection.blueprint_and_state
    copies = nodes_conf_copies.copy_changes(*seen, who, changed=changed) if stale else ()
    found = (*copies, *(unused_certificates(*seen) if whole else ()))
    done = task.bring(found, 0) if found else []
    return {"changed": bool(done), "host": host, "done": done}


def _needed(looked: Mapping[str, Any], stages: Iterable[str], settled: bool) -> bool:
    if settled:  # without a look, nobody has judged the settings or made them live
        return bool(looked.get("deferred"))
    return "wanted" not in looked or any(looked["wanted"].get(name) for name in stages)


def _of(
    inspection: HostInspection, settled: bool, stages: frozenset[Stage], chosen: frozenset[Stage]
) -> tuple[Change, ...]:
    """The changes of these stages.

    The service manager reloads its units right after their files are written. If files are not among the chosen stages,
    it reloads together with the services, and only if a unit needs it.
    """
    blueprint, state = inspection.blueprint_and_state
    unread = any(state.unit(i.service).needs_reload for i in blueprint.instances)
    reading = Stage.FILES if Stage.FILES in chosen else Stage.SERVICES if unread else None
    found = inspection.wanted(settled=settled).changes
    return tuple(c for c in found if (reading if isinstance(c.action, ReloadManager) else c.stage) in stages)


def _differences(task: _Task, found: Sequence[Change]) -> list[dict[str, str]]:
    """Values for Ansible's --diff: old and new text of files without secrets, and all other changes in words."""
    files = [c.action for c in found if isinstance(c.action, File)]
    _, state = task.inspection.blueprint_and_state
    before = _texts(task, [f.path for f in files if not f.secret and state.path(f.path).kind == "file"])
    rows = []
    for change in found:
        file = change.action
        if not isinstance(file, File) or before.get(file.path) == file.content:
            rows.append({"prepared": f"{change.text}\n"})
        elif file.secret:
            rows.append({"prepared": f"{change.text} (it holds a secret, its text is not shown)\n"})
        else:
            old, new = before.get(file.path, ""), file.content
            rows.append({"before": old, "after": new, "before_header": file.path, "after_header": file.path})
    return rows


def _texts(task: _Task, paths: Sequence[str]) -> dict[str, str]:
    if not paths:
        return {}
    words = " ".join(map(shlex.quote, paths))
    each = 'printf \'file\\t%s\\t%s\\n\' "$f" "$(base64 <"$f" | tr -d \'\\n\')"'
    script = f"for f in {words}; do {each}; done"
    output = task.access.shell.read(task.inspection.spec, script, seconds=batch_limits.LOOK_SECONDS)
    rows = (line.split("\t") for line in output.lines if line.startswith("file\t"))
    return {row[1]: base64.b64decode(row[2]).decode(errors="replace") for row in rows if len(row) == 3}
