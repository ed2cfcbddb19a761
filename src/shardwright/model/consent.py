"""The error that asks the operator to allow hazards by name."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence

from shardwright.errors import PlanError, ShardwrightError, choices
from shardwright.model.plan import Hazard

REPEATED = 3
"""From so many repeats on, a hazard is said once."""


class ConsentError(PlanError):
    """``hazard-not-allowed``, with the hazards as values. `offers_restore`: whether its hint names a restore first.

    `follows_proof`: whether the servers are proved, and only a last step waits for the consent.
    """

    hazards: tuple[Hazard, ...] = ()
    offers_consent = True
    offers_restore = False
    follows_proof = False

    def offering_restore(self, hint: str) -> ConsentError:
        """A copy with this hint, which names a restore."""
        copy = self.amended(hint=hint)
        copy.offers_restore = True
        return copy


def hazards_of(error: ShardwrightError) -> tuple[Hazard, ...]:
    """The hazards for which `error` asks for consent; none if it is another error, or merges several."""
    return error.hazards if isinstance(error, ConsentError) else ()


def asks_for(error: ShardwrightError, code: str) -> bool:
    """Whether `error` asks for the consent with this name."""
    return any(hazard.code == code for hazard in hazards_of(error))


def missing_consent(hazards: Sequence[Hazard], allowed: Collection[str], what: str) -> ConsentError | None:
    """An error for the hazards that the operator did not allow; None if all are allowed.

    Args:
        hazards: hazards of a plan or of a host.
        allowed: codes of the hazards that the operator allowed.
        what: what is dangerous; the message starts with it. It may be `about` a host.

    Returns:
        An error with code ``hazard-not-allowed``. It lists the hazards, and its hint gives the option that allows them.
    """
    found = [hazard for hazard in hazards if hazard.code not in allowed]
    if not found:
        return None
    lines = "\n".join(_lines(found))
    codes = ",".join(sorted({hazard.code for hazard in found}))
    refusal = ConsentError(
        "hazard-not-allowed",
        what + f" is dangerous and was not allowed:\n{lines}",
        hint=choices(*(hazard.instead for hazard in found), f"if that is what you want: --data allow={codes}"),
    )
    refusal.hazards = tuple(found)
    return refusal


def _lines(hazards: Sequence[Hazard]) -> Iterator[str]:
    """A line for each hazard. If many differ only in their subjects, the first stands for all."""
    groups: dict[tuple[str, str], list[Hazard]] = {}
    for hazard in hazards:
        groups.setdefault((hazard.code, hazard.message.removeprefix(hazard.subject)), []).append(hazard)
    for first, *others in groups.values():
        yield f"- {first.code}: {first.message}"
        if len(others) < REPEATED:
            yield from (f"- {other.code}: {other.message}" for other in others if other.message != first.message)
        else:
            yield f"  the same for {', '.join(other.subject for other in others)}"


def require_allowed(hazards: Sequence[Hazard], allowed: Collection[str], what: str) -> None:
    """Raise the error of `missing_consent`, if there is one."""
    if error := missing_consent(hazards, allowed, what):
        raise error
