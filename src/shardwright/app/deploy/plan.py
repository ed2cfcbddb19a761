"""The preview of a deploy: what it would do, what that costs, and what it would refuse. Changes nothing."""

from __future__ import annotations

from dataclasses import replace

from shardwright.app.deploy.stages import Deploy
from shardwright.app.preview import Preview
from shardwright.app.session import Session
from shardwright.errors import ObservationError, merged
from shardwright.model.option_words import ENVIRONMENT


def preview_deploy(session: Session) -> None:
    """The preview of `apply`, and of a deploy that restores nothing."""
    deploy = Deploy(session)
    deploy.read_saved_plan()
    preview(deploy)
    save_plan(session)


def preview(deploy: Deploy) -> None:
    """Find out what the deploy would do, and the first error that would end it. Its session keeps both."""
    session = deploy.session
    if refusal := deploy.preview():
        refusal.reword(session.worded)


def preview_places(session: Session) -> bool:
    """Like `preview`, but only for the hosts or pods. Returns whether nothing is refused there."""
    places = session.site.forecast()
    refusals = [error for place in places for error in place.errors]
    refusal = merged(refusals, subject="checks") if refusals else None
    if refusal is not None:
        refusal.reword(session.worded)
    session.preview = Preview(session.environment.placement, places, error=refusal, restores=True)
    return refusal is None


def save_plan(session: Session) -> None:
    """Write the plan to the file that the request names, unless the preview has found a refusal.

    The file lists only the restarts that the servers' own answers call for. A run with it makes no others.

    Raises:
        ApplyError: ``plan-not-writable``.
    """
    from shardwright.app.deploy.plan_file import write_plan

    path, seen = session.request.out, session.preview
    assert seen is not None
    if path is None or seen.error is not None:
        return
    if (servers := seen.servers) is None:
        which = "not every" if any(place.running for place in seen.places) else "no"
        only = "" if seen.estimate is None else " only an estimate, and"
        text = f"{which} server runs yet, so there is{only} no plan to save"
        hint = f"shardwright deploy {ENVIRONMENT}  starts them; --out needs running servers"
        error = ObservationError("servers-not-running", text, hint=hint)
        error.reword(session.worded)
        session.preview = replace(seen, error=error)
        return
    write_plan(path, session.environment, servers.made, servers.price, servers.basis)
