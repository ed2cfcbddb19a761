"""The refusal of a new cluster whose bus nothing protects. Hosts and pods share it."""

from __future__ import annotations

from shardwright.errors import PlanError, choices


def unprotected_bus(found: str, way_to_filter: str = "") -> PlanError:
    """The error for a new cluster without TLS and without `security.trusted_network`.

    Args:
        found: why nothing filters the bus, as a clause without a full stop.
        way_to_filter: what would let shardwright filter it, as the first choice of the hint; empty if nothing would.
    """
    message = (
        f"nothing would protect the bus of this new cluster: {found}. "
        "The bus has no password, so whoever reaches it can join the cluster and take its keys"
    )
    hint = choices(
        way_to_filter,
        "make the bus ask for certificates: add  tls: true",
        "if your network lets only the members reach the bus ports, set  security.trusted_network: true",
    )
    return PlanError("bus-unprotected", message, hint=hint)
