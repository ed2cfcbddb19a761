"""What a run adds to a recovery if the missing hosts may still run behind a broken link, and what it tells the user."""

from __future__ import annotations

from collections.abc import Collection, Sequence

from shardwright.app.session import Session
from shardwright.errors import ShardwrightError
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.plan import Phase
from shardwright.model.seat import Seat
from shardwright.modes.replication.control.survey import stopped_servers
from shardwright.modes.replication.recovery import Recovery


def keeps_cut_off_primary(session: Session, obstacle: ShardwrightError, surveyed: Sequence[Recovery]) -> bool:
    """Whether a primary in the primary zone must go on without the silent members. Offers that, if it lacks the consent.

    With Sentinels, it needs no promotion. But it may have no replica left, or most Sentinels may have replaced it unseen.
    """
    if session.environment.spec.mode.sharded or not surveyed:
        return False
    (recovery,) = surveyed
    primary = recovery.shard.primary
    if recovery.leader is not primary or primary.unknown or not (primary.seat and primary.seat.in_primary_zone):
        return False
    if not (recovery.may_be_split or all(member.unknown for member in recovery.shard.replicas)):
        return False
    is_allowed = HazardKind.DISCARDS_WRITES in session.request.allow
    if not is_allowed and not obstacle.offers_consent:
        obstacle.hint += (
            f". If that is not possible now, to keep {primary.name} as the primary, and give up what the silent hosts "
            f"write meanwhile: shardwright deploy {ENVIRONMENT} --data allow=discards-writes"
        )
        obstacle.offers_consent = True
    return is_allowed


def note_return(obstacle: ShardwrightError, outlook: str) -> None:
    """Add the result of `raise_epochs` to the error that ends the run."""
    if outlook:
        obstacle.context["when the missing hosts return"] = outlook


def tell_service(session: Session, obstacle: ShardwrightError, *, is_chosen: bool) -> None:
    """The run fails because hosts are missing. Add what matters more: whether the others serve the clients."""
    with session.context() as context:
        lack = session.environment.mode.await_service(context, is_chosen=is_chosen)
        silent = stopped_servers(session.environment.servers.nodes, context.transport)
    if lack:
        obstacle.context["clients may not be served"] = lack
    else:
        obstacle.context["clients are served"] = "every shard has a primary that accepts writes"
    if hosts := dict.fromkeys(seat.host for seat in sorted(silent)):
        obstacle.context["still missing"] = ", ".join(hosts)


def raise_epochs(session: Session, heirs: Collection[Seat]) -> str:
    """See `Mode.raise_epochs`."""
    with session.context() as context:
        return session.environment.mode.raise_epochs(context, heirs)


def raises_again(session: Session) -> bool:
    """Whether the epochs also rise after a promotion.

    Sentinels give a new primary the raised epoch only if they promoted it themselves, and don't say whether they saved it.
    """
    return not session.environment.spec.mode.sharded


def with_split_phases(
    session: Session, promotions: Sequence[Phase], *, raises_epochs: bool, tells: bool
) -> list[Phase]:
    """For a preview: the promotions between the phases of `raise_epochs` and `tell_service`, if the run calls these."""
    phases = [*promotions]
    if not raises_epochs and not tells:
        return phases
    heirs = [step.node for phase in promotions for step in phase.steps]
    with session.context() as context:
        epochs, service = session.environment.mode.preview_split(context, heirs)
    if raises_epochs and epochs is not None:
        phases.insert(0, epochs)
        if promotions and raises_again(session):
            phases.append(epochs)
    if tells and service is not None:
        phases.append(service)
    return phases
