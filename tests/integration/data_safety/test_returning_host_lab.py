"""A host returns by itself, with passwords, users, certificates, settings and data that the others have replaced."""

import pytest
import yaml
from tests.faults.away.absence import Absence, accepts
from tests.faults.away.deployment import SECRETS, Deployment
from tests.faults.away.histories import History, play
from tests.faults.power.servers import PASSWORD
from tests.faults.wire import Connection
from tests.kit.hints.incidents import on_page
from tests.kit.hints.typed_lines import prints, succeeds

pytestmark = [pytest.mark.lab, pytest.mark.timeout(1500)]

HISTORIES = (
    History("sentinel", "password users", "no-handover"),
    History("cluster", "users expiry setting", second="cut-off"),
    History("sentinel", "password expiry", second="crashes-before", forgets=False, replicas=2),
    History("cluster", "password users", second="outage", forgets=False),
    History("cluster", "ca", "no-handover", aof=False),
    History("sentinel", "password setting", "shutdown", "crashes-after", replicas=2, of_replica=True, ansible=True),
    History("sentinel", "users expiry", second="outage", replicas=2, aof=False),
)
"""A crash without a second failure is in the test of the leaked password."""


@pytest.mark.long
@pytest.mark.parametrize("history", HISTORIES, ids=str)
def test_it_does_no_harm_and_one_deploy_catches_it_up(lab, tmp_path, history):
    play(lab, tmp_path, history)


@pytest.mark.long
@pytest.mark.parametrize(("mode", "replicas"), [("cluster", 1), ("sentinel", 2)])
def test_a_password_leaks_while_a_host_is_down_for_days(lab, tmp_path, mode, replicas):
    deployment = Deployment(lab, tmp_path, mode, replicas=replicas)
    absence = Absence(deployment)
    absence.leave()
    living = deployment.members(absence.living)
    old_security = deployment.fields["security"]

    with Connection(living.places[0], PASSWORD) as old_client:
        deployment.fields |= yaml.safe_load(on_page("A password has leaked", "retired"))
        deployment.retired.append(PASSWORD)
        assert "skips-down-members" in prints(on_page("A password has leaked", "deploy"), deployment)
        succeeds(on_page("A host is down for days", "--allow"), deployment)
        assert not any(accepts(place, PASSWORD) for place in (*living.places, *living.sentinels))
        with pytest.raises(ConnectionError):
            old_client.call("PING")
        own = {"cache-1:6379": f"{absence.living[0].name}:6379", "metrics": "default"}
        succeeds(on_page("A password has leaked", "CLIENT KILL", own), deployment)
    absence.write()

    with absence.returned():
        status = " ".join(prints(on_page("A host is down for days", "status"), deployment).split())
        assert f"{absence.host.name} is behind" in status
        assert "still accepts the retired password" in status

        # To an old checkout, it is the other hosts that refuse the password.
        security, deployment.fields["security"] = deployment.fields["security"], old_security
        assert "password-refused" in prints(on_page("A password has leaked", "deploy"), deployment)
        assert all(accepts(place, SECRETS["NEW_PASSWORD"]) for place in living.places)

        deployment.fields["security"] = {"password": security["password"]}
        succeeds(on_page("A host is down for days", "deploy"), deployment)
    absence.require_caught_up()
    deployment.fields["security"] = security
    succeeds(on_page("A password has leaked", "verify"), deployment)
