"""A first password in pods, the user that shardwright makes for their sidecars, and a Secret of others with our name."""

import re
from base64 import b64decode, b64encode
from contextlib import suppress
from hashlib import sha256
from itertools import count

import pytest
from tests.kit.fake_cluster.transport import Killed
from tests.kit.fake_kubernetes.judge import end_faults
from tests.kit.fake_kubernetes.operations import PASSWORD, RESTARTS, TLS
from tests.kit.fake_kubernetes.runs import Deployment, deployed
from tests.kit.monitoring.sidecar_login import SIDECAR, password_in

from shardwright.app.deploy.stages import Deploy
from shardwright.errors import ApplyError, ObservationError, PlanError
from shardwright.model.plan import worded
from shardwright.model.run import Command

LONG = pytest.mark.long
EXPORTER = {"exporter": {"image": "exporter:1"}}
PROXY = EXPORTER | {"haproxy": {"image": "haproxy:1"}}
OWN_USER = {"users": {"metrics": {"role": "exporter", "password": {"env": "NEXT"}}}}
OPEN = {"security": {"password": None, "open": True}}
FIRST_PASSWORD = {"security": {"password": {"env": "PASSWORD"}, "open": None}}
RETIRED = {"security": {"password": {"env": "NEXT"}, "retired": {"env": "PASSWORD"}}}
FOREIGN = {"metadata": {"name": "cache"}, "data": {"redis-password": b64encode(b"theirs").decode()}}


def secret(deployment, name):
    return {key: b64decode(text).decode() for key, text in deployment.api.objects["Secret"][name]["data"].items()}


def exporters_password(deployment):
    return password_in(secret(deployment, "cache-sidecars")["server-exporter.conf"])


def uids(deployment):
    return {pod["metadata"]["uid"] for pod in deployment.kubernetes.members.values()}


def accepts(configuration, user, password):
    digest = sha256(password.encode()).hexdigest()
    return bool(re.search(rf"^user {user} on .*#{digest}", configuration, re.MULTILINE))


def assert_settled(deployment, edit=None):
    assert not deployment.deploy(edit, dry=True).changed
    deployment.api.writes.clear()
    assert deployment.deploy(edit).report.healthy
    assert [write for write in deployment.api.writes if write.kind in ("Secret", "StatefulSet", "Pod")] == []


@pytest.mark.parametrize("mode", [pytest.param("cluster", marks=LONG), "sentinel", "standalone"])
def test_a_new_password_for_clients_restarts_no_pod(mode):
    deployment = deployed(mode, EXPORTER)
    password, pods = exporters_password(deployment), uids(deployment)
    assert accepts(secret(deployment, "cache")["server.conf"], SIDECAR, password)
    assert deployment.deploy(PASSWORD).report.healthy
    assert exporters_password(deployment) == password
    assert uids(deployment) == pods
    assert_settled(deployment, PASSWORD)
    assert deployment.run(Command.VERIFY, PASSWORD).report.healthy


def test_a_leaked_password_closes_connections_and_restarts_no_pod():
    deployment = deployed("cluster", EXPORTER)
    password, pods = exporters_password(deployment), uids(deployment)
    assert deployment.deploy(RETIRED).report.healthy
    for pod in deployment.kubernetes.members:
        server = deployment.kubernetes.server(pod)
        assert "default" in server.kills
        assert SIDECAR not in server.kills
    assert exporters_password(deployment) == password
    assert uids(deployment) == pods
    assert_settled(deployment, RETIRED)


def test_equal_files_give_different_passwords():
    assert exporters_password(deployed("standalone", EXPORTER)) != exporters_password(deployed("sentinel", EXPORTER))


@pytest.mark.parametrize("name", ["cache", "cache-sidecars"])
def test_a_deleted_secret_comes_back_with_the_same_password(name):
    deployment = deployed("sentinel", EXPORTER)
    before = secret(deployment, name)
    deployment.api.remove("Secret", name)
    assert deployment.deploy(allow=RESTARTS).report.healthy
    assert secret(deployment, name) == before


@pytest.mark.parametrize("deleted", [("cache-sidecars",), pytest.param(("cache-sidecars", "cache"), marks=LONG)])
def test_a_seal_that_does_not_open_changes_no_password(deleted):
    deployment = deployed("standalone", EXPORTER)
    password = exporters_password(deployment)
    assert deployment.deploy(PASSWORD).report.healthy
    for name in deleted:
        deployment.api.remove("Secret", name)
    server = deployment.kubernetes.server(*deployment.kubernetes.members)

    deployment.run(Command.APPLY, allow=("locks-out-clients",))  # the commit is reverted
    assert server.users[SIDECAR].accepts(password)
    assert deployment.deploy(allow=RESTARTS).report.healthy
    assert exporters_password(deployment) == password
    assert accepts(secret(deployment, "cache")["server.conf"], SIDECAR, password)


@pytest.mark.parametrize("is_planned", [True, False], ids=["planned", "leaked"])
@pytest.mark.parametrize(
    "deleted",
    [pytest.param((), marks=LONG), ("cache-sidecars",), pytest.param(("cache-sidecars", "cache"), marks=LONG)],
    ids=["none", "own", "both"],
)
def test_the_sidecars_keep_their_password_when_another_one_is_retired(is_planned, deleted):
    deployment = deployed("standalone", EXPORTER)
    password = exporters_password(deployment)
    server = deployment.kubernetes.server(*deployment.kubernetes.members)
    for edit in [PASSWORD] * is_planned + [RETIRED, {"security": {"password": {"env": "NEXT"}}}]:
        for name in deleted:
            deployment.api.remove("Secret", name)
        assert deployment.deploy(edit, allow=RESTARTS).report.healthy
        assert exporters_password(deployment) == password
        assert server.users[SIDECAR].accepts(password)


def test_a_user_that_comes_and_is_switched_off_gives_the_sidecars_a_new_password():
    deployment = deployed("sentinel", PROXY)
    revealed = exporters_password(deployment)
    for edit in (OWN_USER, {"users": {"metrics": {"role": "none"}}}):
        assert deployment.deploy(edit, allow=RESTARTS).report.healthy
    for pod in deployment.kubernetes.members:
        user = deployment.kubernetes.server(pod).users[SIDECAR]
        assert user.accepts(exporters_password(deployment))
        assert not user.accepts(revealed)


def test_a_deploy_changes_nothing_if_the_pods_do_not_tell_the_password_either(monkeypatch):
    def forbidden(*_):
        raise OSError("pods/exec is forbidden")

    deployment = deployed("standalone", EXPORTER)
    password = exporters_password(deployment)
    deployment.deploy(PASSWORD)
    deployment.api.remove("Secret", "cache-sidecars")
    deployment.api.writes.clear()
    monkeypatch.setattr(deployment.kubernetes, "script", forbidden)
    with pytest.raises(ObservationError, match="pods/exec is forbidden") as refusal:
        deployment.deploy(allow=RESTARTS)
    assert deployment.api.writes == []
    assert "security.previous" in refusal.value.hint

    deployment.deploy({"security": {"previous": {"env": "NEXT"}}}, allow=RESTARTS)
    assert exporters_password(deployment) == password


@pytest.mark.parametrize("effects", [8, *(pytest.param(number, marks=LONG) for number in (1, 4, 7, 9))])
def test_a_run_that_was_killed_while_it_added_exporters_is_finished_by_the_next(effects):
    deployment, done = deployed("sentinel"), count(1)
    deployment.is_killed = lambda: next(done) > effects
    with suppress(Killed):
        deployment.deploy(EXPORTER, allow=RESTARTS)
    deployment.is_killed = bool
    deployment.clock.sleep(5)
    assert deployment.deploy(EXPORTER, allow=RESTARTS).report.healthy
    assert accepts(secret(deployment, "cache")["sentinel.conf"], SIDECAR, exporters_password(deployment))
    assert_settled(deployment, EXPORTER)


@pytest.mark.parametrize(
    ("first", "edit", "user"),
    [
        (PROXY, OWN_USER, SIDECAR),
        (PROXY | OWN_USER, {"users": None}, "metrics"),
        (PROXY | OWN_USER, {"users": {"metrics": {"role": "none", "password": None}}}, "metrics"),
    ],
    ids=["declared", "removed", "turned-off"],
)
def test_restarted_pods_let_in_the_proxies_of_those_that_have_yet_to_restart(first, edit, user):
    deployment = deployed("sentinel", first)
    password, old_pods = exporters_password(deployment), uids(deployment)

    def judge():
        if old_pods & uids(deployment):
            files = secret(deployment, "cache")
            assert accepts(files["server.conf"], user, password)
            assert accepts(files["sentinel.conf"], user, password)

    deployment.judge = judge
    assert deployment.deploy(edit, allow=RESTARTS).report.healthy
    assert not old_pods & uids(deployment)
    assert not accepts(secret(deployment, "cache")["server.conf"], user, password)
    assert_settled(deployment, edit)


@pytest.mark.parametrize(
    ("mode", "parts"),
    [
        ("sentinel", TLS | PROXY),
        pytest.param("two-copies", {}, marks=LONG),
        pytest.param("cluster", EXPORTER, marks=LONG),
        pytest.param("standalone", EXPORTER, marks=LONG),
    ],
)
def test_an_unfinished_first_password_that_also_enables_config_is_reverted_and_then_carried_out(mode, parts):
    def end(_deploy):
        raise ApplyError("step-refused", "the test ends the run here")

    deployment = deployed(mode, parts | OPEN | {"settings": {"rename-command": 'CONFIG ""'}})
    edit = FIRST_PASSWORD | {"settings": {"rename-command": None}}
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Deploy, "converge", end)
        with pytest.raises(ApplyError, match="the test ends"):
            deployment.deploy(edit, allow=RESTARTS)
    assert deployment.deploy(allow=RESTARTS).report.healthy

    assert deployment.deploy(edit, dry=True, allow=RESTARTS).error is None
    assert deployment.deploy(edit, allow=RESTARTS).report.healthy
    for name in deployment.kubernetes.with_servers:
        assert not deployment.kubernetes.server(name).users["default"].accepts("any other password")
    assert [*end_faults(deployment)] == []


@pytest.mark.parametrize("mode", ["standalone", "two-copies"])
def test_one_deploy_gives_pods_their_first_password_as_its_preview_says(mode):
    deployment = deployed(mode, OPEN)
    preview = deployment.deploy(FIRST_PASSWORD, dry=True, allow=RESTARTS).preview
    outcome = deployment.deploy(FIRST_PASSWORD, allow=RESTARTS)
    assert outcome.report.healthy
    assert "restart-needed" not in [finding.code for finding in outcome.report.findings]
    # No preview knows of repairs, or that the user name goes after the last server has closed.
    steps = [step for step in outcome.proof.steps if not re.fullmatch(r"repair: .*|replicate with .* on \S+", step)]
    assert steps == [*worded(preview.servers.made.phases)]
    for pod in deployment.kubernetes.members.values():
        assert "secret" in [volume["name"] for volume in pod["spec"]["volumes"]]
    for name in deployment.kubernetes.with_servers:
        assert not deployment.kubernetes.server(name).users["default"].accepts("any other password")
    assert_settled(deployment, FIRST_PASSWORD)


@LONG
@pytest.mark.parametrize(
    ("mode", "restarts"), [("cluster", 1), ("cluster", 4), ("sentinel", 1), ("sentinel", 3), ("two-copies", 1)]
)
def test_a_first_password_that_was_killed_between_restarts_is_finished_by_the_next_run(mode, restarts):
    # Pods with a Sentinel have the Secret already, so only their sidecars need a restart.
    deployment = deployed(mode, OPEN if mode == "cluster" else PROXY | OPEN)
    deployment.is_killed = lambda: sum(write[:2] == ("delete", "Pod") for write in deployment.api.writes) >= restarts
    with pytest.raises(Killed):
        deployment.deploy(FIRST_PASSWORD, allow=RESTARTS)
    deployment.is_killed = bool
    deployment.clock.sleep(15)
    assert deployment.deploy(FIRST_PASSWORD, allow=RESTARTS).report.healthy
    assert [*end_faults(deployment)] == []
    assert_settled(deployment, FIRST_PASSWORD)


def test_the_reconciler_asks_before_the_first_password_of_a_single_server_and_never_after():
    deployment = deployed("standalone", OPEN)
    with pytest.raises(PlanError, match="restarts-without-replica"):
        deployment.reconcile(FIRST_PASSWORD)
    assert "cache" not in deployment.api.objects["Secret"]
    assert deployment.kubernetes.server("cache-server-0").users["default"].accepts("any other password")

    changes = deployment.reconcile(FIRST_PASSWORD, RESTARTS).listing.changes
    assert ("add", "security.password") in [(change.action, change.name) for change in changes]
    assert deployment.reconcile(FIRST_PASSWORD).report.healthy


def test_the_proxies_of_old_pods_reach_the_primary_until_the_last_of_them_restarts():
    """They have no login."""
    deployment = deployed("sentinel", PROXY | OPEN)
    kubernetes, old_pods = deployment.kubernetes, uids(deployment)
    (primary,) = (one for one in map(kubernetes.server, kubernetes.members) if not one.replication.primary)

    def judge():
        if len(old_pods & uids(deployment)) > 1:
            assert not primary.replication.primary
            assert primary.users["default"].accepts("")

    deployment.judge = judge
    assert deployment.deploy(FIRST_PASSWORD, allow=RESTARTS).report.healthy


def test_closing_the_sentinel_of_a_third_pod_asks_first_while_all_servers_are_down():
    deployment = deployed("two-copies", OPEN)
    kubernetes = deployment.kubernetes
    kubernetes.crashing.update(kubernetes.with_servers)
    deployment.clock.sleep(10)
    with pytest.raises(PlanError, match="disconnects-clients") as refusal:
        deployment.deploy(FIRST_PASSWORD)
    assert deployment.deploy(FIRST_PASSWORD, dry=True).error.message == refusal.value.message
    assert deployment.api.writes == []

    def start_with_new_files():
        if any(write.kind == "Secret" for write in deployment.api.writes):
            kubernetes.crashing.clear()

    deployment.clock.every(0.25, start_with_new_files)
    assert deployment.deploy(FIRST_PASSWORD, allow=("disconnects-clients",)).report.healthy


def test_our_secret_avoids_that_of_others_and_keeps_its_name_when_theirs_goes():
    deployment = Deployment("sentinel")
    deployment.api.put("Secret", FOREIGN)
    assert deployment.deploy().report.healthy
    pods = uids(deployment)
    assert deployment.deploy(PASSWORD).report.healthy
    assert secret(deployment, "cache") == {"redis-password": "theirs"}

    deployment.api.remove("Secret", "cache")
    assert_settled(deployment, PASSWORD)
    deployment.api.remove("Secret", "cache.servers")
    assert deployment.deploy(PASSWORD).report.healthy
    assert {*deployment.api.objects["Secret"]} == {"cache.servers"}
    assert uids(deployment) == pods


def test_a_removal_deletes_only_our_secret():
    deployment = Deployment("standalone")
    deployment.api.put("Secret", FOREIGN)
    deployment.deploy()
    deployment.run(Command.REMOVE, allow=("stops-servers",))
    assert {*deployment.api.objects["Secret"]} == {"cache"}


@pytest.mark.parametrize("added", [{}, FOREIGN["data"]], ids=["only ours", "with a key of others"])
def test_a_secret_goes_once_no_pod_mounts_it_unless_others_have_keys_in_it(added):
    deployment = deployed("standalone", OPEN | {"settings": {"rename-command": ['CONFIG ""']}})
    secrets = deployment.api.objects["Secret"]
    secrets["cache"]["data"].update(added)
    enabled = {"settings": {"rename-command": None}}
    deployment.deploy(enabled, restart=False)
    assert "cache" in secrets

    assert deployment.deploy(enabled, allow=RESTARTS).report.healthy
    assert ("cache" in secrets) == bool(added)
    assert_settled(deployment, enabled)


def test_a_saved_plan_that_opens_the_sentinels_restarts_their_pods(tmp_path):
    deployment, edit, file = deployed("sentinel"), {"sentinel": {"open": True}}, tmp_path / "plan.json"
    pods, allow = uids(deployment), ("disconnects-clients",)
    deployment.run(Command.PLAN, edit, allow=allow, out=file, dry=True)
    assert "restart cache-server-0: " in file.read_text()
    assert deployment.deploy(edit, allow=allow, plan=file).report.healthy
    assert not uids(deployment) & pods
    assert_settled(deployment, edit)


def test_apply_leaves_the_opening_of_sentinels_to_a_deploy():
    deployment, edit, allow = deployed("sentinel"), {"sentinel": {"open": True}}, ("disconnects-clients",)
    outcome = deployment.run(Command.APPLY, edit, allow=allow)
    assert [step for step in outcome.proof.steps if "default" in step] == []
    hints = {finding.hint for finding in outcome.report.findings if finding.code == "user-unlike"}
    assert hints == {"run a deploy: it restarts the Sentinel"}

    assert deployment.deploy(edit, allow=allow).report.healthy
    assert_settled(deployment, edit)
