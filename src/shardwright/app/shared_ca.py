"""The question before a deployment takes the CA of another one, whose certificates would then work for both.

The CA's directory follows from the spec's name or file, which staging and production may share. So does a copied
project. Only the certificates in it tell whose it is: a fresh clone has none, and does not ask.
"""

from __future__ import annotations

import os

from shardwright.app.session import Session
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.plan import Hazard
from shardwright.model.wording import listed


def shared_ca_hazards(session: Session) -> tuple[Hazard, ...]:
    """The hazard of a run whose hosts or pods have no CA yet. A rebuild may bring its CA to new addresses."""
    spec = session.environment.spec
    if spec.tls is None or not session.verb.installs or session.request.from_backup is not None:
        return ()
    certificates = session.environment.certificates
    if certificates is None or not certificates.others:
        return ()
    directory = os.path.relpath(spec.tls.own)
    text = (
        f"{directory} has certificates for {listed(certificates.others)}, and none for this deployment. With that CA, "
        "each deployment accepts the servers, clients and users of the other. To get a new CA, give this one a spec "
        f"file in another directory; or, if {directory} is a copy or no deployment needs it, move it away"
    )
    return (Hazard(HazardKind.STARTS_SECOND_CLUSTER, spec.name, text),)
