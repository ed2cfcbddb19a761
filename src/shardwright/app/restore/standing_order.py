"""The standing order `restore.from`: an ordinary deploy becomes a rebuild if the hosts have lost everything.

The hosts decide, never the backups: a deploy that finds anything on them does not open that place. A consent only
permits. So ``starts-empty`` passes over no backup, and a job that has kept that consent loses no data.
"""

from __future__ import annotations

import shlex
from contextlib import closing
from dataclasses import replace

from shardwright.app.data_safety.unfinished_restore import SECONDS, accepts, closed
from shardwright.app.deploy.in_parts import hosts_of
from shardwright.app.deploy.plan import preview
from shardwright.app.deploy.stages import Deploy
from shardwright.app.hosts.earlier_deploy import Left, absent_disks, has_unproved_data, left_on
from shardwright.app.request import Into
from shardwright.app.restore.own_backup import NoBackup, OwnBackup, begun_backup, newest_backup
from shardwright.app.restore.rebuild import open_source, preview_rebuild, rebuild_from
from shardwright.app.session import Session
from shardwright.errors import PlanError, ShardwrightError, choices
from shardwright.model.consent import hazards_of, missing_consent
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.option_words import DEPLOY_LINE, ENVIRONMENT
from shardwright.model.plan import Hazard
from shardwright.model.progress import reporting
from shardwright.model.refusals import as_one, collected
from shardwright.model.report import Finding, Severity
from shardwright.model.wording import listed

_STARTS_EMPTY = HazardKind.STARTS_EMPTY


def follow_order(session: Session) -> bool:
    """Rebuild, or continue a rebuild, and return True. Or return False, if an ordinary deploy is to follow.

    Raises:
        ShardwrightError: ``hazard-not-allowed``: the servers would start empty; ``data-dir-missing``; or the errors
            of a rebuild.
    """
    left = _find_left(session)
    if left is Left.UNKNOWN:
        site = hosts_of(session)
        site.inspect()
        site.mount()
        left = _find_left(session)
    if left is Left.DEPLOYMENT:
        return False
    choice = _choose(session, left)
    if isinstance(choice, NoBackup):
        _require_empty_start(session, choice)
        return False
    with reporting(session.progress, "choose the backup", title=_action(left, choice)):
        _take(session, choice)
    rebuild_from(session, open_source(session))
    return True


def preview_order(session: Session) -> bool:
    """The preview of `follow_order`. Returns False if that of an ordinary deploy is to follow."""
    try:
        left = _find_left(session)
    except PlanError:
        raise
    except ShardwrightError:  # the ordinary preview says which hosts it can't look at
        return False
    if left is Left.UNKNOWN:
        session.notes.append("The storage is not mounted yet, and may have data. If it has none, restore.from applies.")
    if left in (Left.DEPLOYMENT, Left.UNKNOWN):
        return False
    choice = _choose(session, left)
    if isinstance(choice, OwnBackup):
        session.notes.append(f"would {_action(left, choice)}")
        _take(session, choice)
        preview_rebuild(session)
        return True
    # The ordinary preview would ask in other words, if the place of the scheduled backups knows keys.
    request = session.request
    session.request = replace(request, allow=(*request.allow, _STARTS_EMPTY))
    preview(Deploy(session))
    session.request = request
    assert session.preview is not None
    if _STARTS_EMPTY in session.request.allow:
        session.notes.append(f"would restore nothing: {choice.reason}")
    else:
        error = session.preview.error
        refusal = _empty_start_refusal(session, choice, [*error.parts] if error is not None else [])
        refusal.reword(session.worded)
        session.preview = replace(session.preview, error=refusal)
    return True


def awaits_rebuild(session: Session) -> bool:
    """Whether only `follow_order` may change these hosts. For errors, see `_find_left`."""
    return _find_left(session) is not Left.DEPLOYMENT


def _find_left(session: Session) -> Left:
    """Look at the hosts. A run on only some of them never rebuilds, so it gets `Left.DEPLOYMENT`. Changes nothing.

    Raises:
        ShardwrightError: a host can't be looked at, and no other has marks; or ``hazard-not-allowed``.
    """
    site = hosts_of(session)
    try:
        site.look()
    except ShardwrightError:
        # The deploy may be able to skip that host, or let replicas take over from it.
        if left_on(site) in (Left.DEPLOYMENT, Left.REBUILD):
            return Left.DEPLOYMENT
        raise
    left = left_on(site)
    if session.platform.left_out:
        if left in (Left.NOTHING, Left.UNKNOWN):
            _require_others(session)
        return Left.DEPLOYMENT
    if has_unproved_data(site):
        _require_partial_data(session)
    # Near its end, a rebuild has written the final files, and only the servers still have its password.
    if left is Left.DEPLOYMENT and site.is_configured() and _accept(session, of_restore=True):
        return Left.REBUILD
    return left


def _accept(session: Session, *, of_restore: bool) -> bool:
    """Whether a server or a Sentinel has the password of a restore; or else, that of `cluster.yml`."""
    environment = closed(session.environment) if of_restore else session.environment
    seats = (*session.mode.servers.nodes, *session.mode.client_seats)
    with closing(session.transport()) as transport:
        return accepts(transport, seats, environment.spec.security.login, SECONDS)


def _require_others(session: Session) -> None:
    """Bare hosts may join a deployment that runs. Otherwise, their marks would keep the next deploy from a rebuild."""
    if _accept(session, of_restore=False):
        return
    name = session.environment.spec.name
    text = f"the hosts of this run are bare, and no server of {name} on the others lets clients in"
    if refusal := missing_consent((Hazard(_STARTS_EMPTY, name, text),), session.request.allow, "the start"):
        whole = f"let a deploy to all hosts decide whether to rebuild:  {DEPLOY_LINE}"
        empty = f"start these servers without a backup: --data allow={_STARTS_EMPTY}"
        raise refusal.amended(hint=choices(whole, destroys=empty))


def _require_partial_data(session: Session) -> None:
    """The hosts' marks of a rebuild are gone with a second reinstall. Without them, nothing may replace that data."""
    name, consent = session.environment.spec.name, HazardKind.SERVES_PARTIAL_DATA
    text = (
        f"the storage has data of {name} with which no deploy has ended. If a rebuild was interrupted, keys are missing"
    )
    if refusal := missing_consent((Hazard(consent, name, text),), session.request.allow, "the start"):
        removal = f"shardwright remove {ENVIRONMENT} --data delete_data={name}"
        again = f"delete that data, and rebuild from the backup:  {removal}  and then  {DEPLOY_LINE}"
        raise refusal.amended(hint=choices(f"serve that data as it is: --data allow={consent}", destroys=again))


def _choose(session: Session, left: Left) -> OwnBackup | NoBackup:
    """The backup for these hosts, unless a disk with newer data may only wait for somebody to mount it."""
    if left is Left.REBUILD:
        return begun_backup(session)
    choice = newest_backup(session)
    if isinstance(choice, NoBackup) or not session.environment.spec.persistence.uses_disk:
        return choice
    absent = dict.fromkeys(absent_disks(hosts_of(session), choice.data_mounts))
    if not absent:
        return choice
    mounts = listed(f"{mount} of {host}" for host, mount in absent)
    text = f"at the newest backup, the data was on the mount {mounts}. Nothing is mounted there now"
    mount = "if the disks still exist, they have newer data: mount them, and run the same command again"
    folder = shlex.quote(str(choice.folder))
    restore = f"rebuild without the writes since the backup:  {DEPLOY_LINE} --data from_backup={folder}"
    raise PlanError("data-dir-missing", text, hint=choices(mount, destroys=restore))


def _action(left: Left, choice: OwnBackup) -> str:
    return f"{'continue the rebuild' if left is Left.REBUILD else 'rebuild'} from {choice.text}"


def _take(session: Session, choice: OwnBackup) -> None:
    """From here on, the run is the one that `from_backup` would have made."""
    session.request = replace(session.request, from_backup=choice.folder, into=Into.NEW)
    for finding in choice.findings:
        if finding.severity is Severity.WARNING:
            session.warn(f"{finding.message} [{finding.code}]")
    session.found += choice.findings


def _require_empty_start(session: Session, lack: NoBackup) -> None:
    if _STARTS_EMPTY in session.request.allow:
        name = session.environment.spec.name
        session.found += (Finding("not-restored", Severity.WARNING, name, f"{name} starts empty: {lack.reason}"),)
        return
    refusals: list[ShardwrightError] = []
    with collected(refusals):
        session.site.inspect()
    raise _empty_start_refusal(session, lack, refusals)


def _empty_start_refusal(session: Session, lack: NoBackup, others: list[ShardwrightError]) -> ShardwrightError:
    """Ask for ``starts-empty``, together with the `others` that would end the next run."""
    name = session.environment.spec.name
    hazard = Hazard(_STARTS_EMPTY, name, f"{name} would start without keys: its hosts have no data, and {lack.reason}")
    own = missing_consent((hazard,), (), "the start")
    assert own is not None
    consents = sorted({_STARTS_EMPTY, *(one.code for other in others for one in hazards_of(other))})
    empty = f"if this is a new deployment, start it empty: --data allow={','.join(consents)}"
    question = as_one([own, *filter(hazards_of, others)]).amended(hint=choices(*lack.remedies, destroys=empty))
    return as_one([*(other for other in others if not hazards_of(other)), question])
