"""Pods get the security patch of their series by one roll, or the run says why not, and ends as it would have."""

from contextlib import suppress
from itertools import count

import pytest
from tests.kit.engines.releases import FIXED
from tests.kit.fake_cluster.transport import Killed
from tests.kit.fake_kubernetes.api import merged
from tests.kit.fake_kubernetes.controllers import ENGINES, is_ready, server_of
from tests.kit.fake_kubernetes.judge import end_faults, judging_each_moment
from tests.kit.fake_kubernetes.operations import LIVE, RESTARTS
from tests.kit.fake_kubernetes.runs import PASSWORDS, deployed

from shardwright.app.reconcile.ending import ending_of, lines_of
from shardwright.errors import ShardwrightError
from shardwright.members.clients import usage
from shardwright.model.option_words import for_helm
from shardwright.model.run import Command
from shardwright.spec.schema.json_schema import section_fields

REPOSITORY = "mirror.example:5000/hub/valkey/valkey"
OPEN, EXACT, PATCH = (f"{REPOSITORY}:{tag}-alpine" for tag in ("9.1", "9.1.2", FIXED))
HOUR = 3600


@pytest.fixture(autouse=True)
def _mirror(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for image, version in ((OPEN, "9.1.2"), (EXACT, "9.1.2"), (PATCH, FIXED), (f"{REPOSITORY}:latest", "9.1.2")):
        monkeypatch.setitem(ENGINES, image, ("valkey", version))


def image(name, **more):
    return {"kubernetes": {"image": name, **more}}


def insecure(mode="sentinel", edit=None):
    deployment = deployed(mode, merged(image(OPEN), edit or {}))
    judging_each_moment(deployment)
    return deployment


def pod_images(deployment):
    return {server_of(pod)["image"] for pod in deployment.kubernetes.members.values()}


def template_images(deployment):
    return {server_of(one["spec"]["template"])["image"] for one in deployment.api.objects["StatefulSet"].values()}


def versions(deployment):
    return {deployment.kubernetes.server(pod).version for pod in deployment.kubernetes.with_servers}


def restarts(deployment):
    return sorted(write.name for write in deployment.api.writes if write[:2] == ("delete", "Pod"))


def trials(deployment):
    return [write.name for write in deployment.api.writes if write.verb == "create" and "-trial-" in write.name]


def put_off(report):
    return [finding.text for finding in report.findings if finding.code == "roll-put-off"]


def assert_untouched(deployment, report, why, name=OPEN):
    (warning,) = put_off(report)
    assert why in warning
    assert report.healthy
    assert restarts(deployment) == []
    assert template_images(deployment) == {name}


def assert_patched(deployment):
    deployment.clock.sleep(1)
    assert pod_images(deployment) == {PATCH}
    assert template_images(deployment) == {PATCH}
    assert versions(deployment) == {FIXED}
    assert [*end_faults(deployment)] == []


def kill_deploy(deployment, is_killed):
    deployment.is_killed = is_killed
    with pytest.raises(Killed):
        deployment.deploy()
    deployment.is_killed = bool
    deployment.clock.sleep(5)


@pytest.mark.parametrize(("mode", "verb"), [("cluster", "deploy"), ("sentinel", "reconcile"), ("two-copies", "deploy")])
def test_a_run_without_other_work_brings_the_patch_for_good(mode, verb):
    deployment = insecure(mode)
    report = getattr(deployment, verb)().report
    assert report.healthy
    assert [one.code for one in report.findings if one.code in ("roll-put-off", "version-insecure")] == []
    assert_patched(deployment)
    assert restarts(deployment) == [*deployment.kubernetes.members]
    assert not deployment.deploy(dry=True).changed
    assert deployment.run(Command.DRIFT).report.healthy
    deployment.deploy(LIVE)
    deployment.reconcile(LIVE)
    assert restarts(deployment) == [*deployment.kubernetes.members]


@pytest.mark.parametrize(("new", "warnings"), [(EXACT, 1), (OPEN, 1), (PATCH, 0)])
def test_the_preview_of_an_upgrade_to_a_faulty_release_warns(new, warnings):
    deployment = deployed("sentinel", image("valkey/valkey:8.1"))
    preview = deployment.deploy(image(new), dry=True).preview
    assert [finding.code for finding in preview.warnings].count("version-faulty") == warnings


def test_each_node_starts_the_image_before_a_template_has_it():
    deployment, tried = insecure("cluster"), set()
    nodes = {pod["spec"]["nodeName"] for pod in deployment.kubernetes.members.values()}

    def judge():
        for name, pod in deployment.api.objects["Pod"].items():
            if "-trial-" in name and pod.get("status", {}).get("containerStatuses"):
                tried.add(pod["spec"]["nodeName"])
        template = deployment.api.objects["StatefulSet"]["cache-shard-1"]["spec"]["template"]
        assert server_of(template)["image"] == OPEN or tried == nodes

    deployment.judge = judge
    deployment.deploy()
    assert_patched(deployment)


def test_the_preview_shows_the_roll_and_its_reason_and_writes_nothing():
    deployment = insecure()
    preview = deployment.deploy(dry=True).preview
    lines = [line for place in preview.places for line in place.changes]
    assert lines[0] == f"try the image {PATCH} on each node, and restart the pods only if it starts"
    assert lines[1].startswith("change StatefulSet cache-server")
    assert (
        len(
            [
                step
                for step in map(str, preview.servers.made.steps)
                if f"it gets Valkey {FIXED}, with security fixes" in step
            ]
        )
        == 3
    )
    assert preview.error is None
    assert deployment.api.writes == []


@pytest.mark.parametrize("edit", [image(EXACT), {"engine": {"product": "valkey", "version": "9.1.2"}}])
def test_an_exact_image_or_version_holds(edit):
    deployment = insecure(edit=edit)
    assert put_off(deployment.deploy().report) == []
    assert trials(deployment) == []
    assert versions(deployment) == {"9.1.2"}


def test_a_secure_engine_gets_no_trial():
    deployment = deployed("sentinel")
    assert not deployment.deploy(dry=True).changed
    deployment.deploy()
    assert trials(deployment) == []


def test_naming_the_patch_restarts_nothing_and_naming_another_image_counts():
    deployment = insecure()
    deployment.deploy()
    deployment.api.writes.clear()
    deployment.deploy(image(PATCH))
    assert restarts(deployment) == []
    deployment.deploy(image(OPEN))
    assert pod_images(deployment) == {OPEN}
    deployment.deploy()
    deployment.deploy(image(f"{REPOSITORY}:latest"))
    assert pod_images(deployment) == {f"{REPOSITORY}:latest"}


def test_the_patch_waits_for_a_run_without_other_changes():
    deployment = insecure()
    (warning,) = deployment.deploy(LIVE, dry=True).preview.warnings
    assert warning.code == "roll-put-off"
    assert_untouched(deployment, deployment.deploy(LIVE).report, "other changes")
    assert trials(deployment) == []
    deployment.deploy(LIVE)
    assert_patched(deployment)


def test_a_setting_that_a_run_sets_back_is_another_change():
    deployment = insecure()
    deployment.kubernetes.server("cache-server-1").settings["maxmemory"] = "500000000"
    warnings = {finding.code: finding.message for finding in deployment.deploy(dry=True).preview.warnings}
    assert "other changes" in warnings["roll-put-off"]
    assert_untouched(deployment, deployment.deploy().report, "other changes")


def set_by_hand(deployment):
    for pod in deployment.kubernetes.with_servers:
        deployment.kubernetes.server(pod).settings["notify-keyspace-events"] = "xE"


def connect_user_made_by_hand(deployment):
    server = deployment.kubernetes.server(deployment.kubernetes.replica())
    with server.network.connect(server.at, None, password=PASSWORDS["PASSWORD"]) as operator:
        assert operator.call("ACL", "SETUSER", "reports", "on", f">{PASSWORDS['NEXT']}", "~*", "+@read") == "OK"
    return server.network.connect(server.at, None, "reports", PASSWORDS["NEXT"])


@pytest.mark.parametrize(("mode", "verb"), [("cluster", "deploy"), ("sentinel", "reconcile")])
def test_the_patch_waits_until_a_setting_made_by_hand_is_declared(mode, verb):
    deployment, declared = insecure(mode), {"settings": {"notify-keyspace-events": "xE"}}
    set_by_hand(deployment)
    preview = deployment.deploy(dry=True)
    assert not preview.changed
    assert [finding.code for finding in preview.preview.warnings] == ["roll-put-off"]
    assert_untouched(deployment, getattr(deployment, verb)().report, 'write  notify-keyspace-events: "xE"  under')
    assert trials(deployment) == []
    for _ in range(2):
        getattr(deployment, verb)(declared)
    assert versions(deployment) == {FIXED}


def test_naming_the_patch_gives_a_setting_made_by_hand_up():
    deployment = insecure()
    set_by_hand(deployment)
    assert_untouched(deployment, deployment.deploy().report, f"write {PATCH} into kubernetes.image")
    deployment.deploy(image(PATCH))
    assert versions(deployment) == {FIXED}


def test_the_watcher_waits_for_a_setting_made_by_hand_too():
    deployment = without_watchers(deployed("sentinel", image(EXACT)))
    set_by_hand(deployment)
    assert_untouched(deployment, deployment.deploy().report, "notify-keyspace-events", EXACT)


def test_a_user_made_by_hand_holds_the_patch_only_while_it_has_a_connection():
    deployment = insecure()
    with connect_user_made_by_hand(deployment) as connection:
        report = deployment.reconcile().report
        assert_untouched(deployment, report, 'write  "reports": {role: app, acl: ')
        assert PASSWORDS["NEXT"] not in put_off(report)[0]
        assert connection.open
    report = deployment.reconcile().report
    assert "user-kept" in [finding.code for finding in report.findings]
    assert_patched(deployment)


def test_a_user_made_by_hand_holds_the_patch_if_the_clients_cannot_be_listed(monkeypatch):
    deployment = insecure()
    connect_user_made_by_hand(deployment).close()
    monkeypatch.setattr(usage, "MOST_CLIENTS", -1)
    assert_untouched(deployment, deployment.deploy().report, "the user reports")


def test_the_status_of_the_reconciler_has_the_lines_that_end_the_wait():
    deployment = insecure()
    set_by_hand(deployment)
    ending = ending_of(deployment.reconcile(), "1").worded(for_helm("token", "cache", "default", section_fields()))
    status = "\n".join(lines_of(ending.warnings))
    assert 'write  notify-keyspace-events: "xE"  under cluster.settings in values.yaml' in status


def test_a_run_that_may_not_restart_leaves_it():
    deployment = insecure()
    assert_untouched(deployment, deployment.deploy(restart=False).report, "may not restart")


def test_the_deploy_that_helm_waits_for_leaves_it_to_the_next_one():
    deployment = insecure()
    assert_untouched(deployment, deployment.reconcile(is_awaited=True).report, "first proves the cluster")
    assert trials(deployment) == []
    deployment.reconcile()
    assert_patched(deployment)


def test_a_saved_plan_leaves_it(tmp_path):
    deployment = insecure("cluster")
    assert not deployment.run(Command.PLAN, out=tmp_path / "plan.json", dry=True).changed
    assert_untouched(deployment, deployment.deploy(plan=tmp_path / "plan.json").report, "saved plan")


def test_a_member_that_is_down_puts_it_off():
    deployment = insecure()
    deployment.kubernetes.crash(deployment.kubernetes.replica())
    (warning,) = put_off(deployment.deploy(allow=("skips-down-members",)).report)
    assert "not all members are healthy" in warning
    assert trials(deployment) == []
    assert template_images(deployment) == {OPEN}


@pytest.mark.parametrize(("mode", "edit"), [("standalone", None), ("cluster", {"replicas": 0})])
def test_it_takes_no_only_server_away_even_with_the_consent(mode, edit):
    deployment = insecure(mode, edit)
    assert not deployment.deploy(dry=True, allow=RESTARTS).changed
    assert_untouched(deployment, deployment.deploy(allow=RESTARTS).report, f"write {PATCH} into kubernetes.image")
    assert trials(deployment) == []


def test_manifests_from_git_keep_their_image():
    deployment = insecure()
    note = {"kubectl.kubernetes.io/last-applied-configuration": "{}"}
    deployment.api.change("StatefulSet", "cache-server", {"metadata": {"annotations": note}})
    assert_untouched(deployment, deployment.deploy().report, "another tool applies")


def test_a_patch_that_one_node_cannot_pull_is_put_off():
    deployment = insecure()
    node = max(pod["spec"]["nodeName"] for pod in deployment.kubernetes.members.values())
    deployment.kubernetes.without_image.add((node, PATCH))
    outcome = deployment.deploy()
    assert_untouched(deployment, outcome.report, f"the mirror has no such tag, on node {node}")
    assert not any(outcome.stages.values())
    assert deployment.run(Command.DRIFT).report.healthy
    assert [*deployment.api.objects["StatefulSet"]] == ["cache-server"]


@pytest.mark.parametrize("version", ["9.1.2", "9.2.9"])
def test_a_tag_that_has_another_engine_is_put_off(monkeypatch, version):
    deployment = insecure()
    monkeypatch.setitem(ENGINES, PATCH, ("valkey", version))
    assert_untouched(deployment, deployment.deploy().report, f"has valkey {version}")


def test_the_reconciler_tries_a_missing_tag_once_an_hour(monkeypatch):
    deployment = insecure()
    monkeypatch.delitem(ENGINES, PATCH)
    for _ in range(3):
        assert_untouched(deployment, deployment.reconcile().report, "there is no such image")
    assert len(trials(deployment)) == 1
    monkeypatch.setitem(ENGINES, PATCH, ("valkey", FIXED))
    deployment.clock.sleep(HOUR)
    deployment.reconcile()
    assert_patched(deployment)


def test_the_reconciler_tries_a_missing_image_ever_less_often(monkeypatch):
    deployment, tried = insecure(), []
    monkeypatch.delitem(ENGINES, PATCH)
    for _ in range(4):
        deployment.reconcile()
        tried.append(len(trials(deployment)))
        deployment.clock.sleep(HOUR)
    assert tried == [1, 2, 2, 3]


def test_a_member_that_fails_during_the_trial_ends_it():
    deployment = insecure()
    replica = deployment.kubernetes.replica()
    deployment.judge = lambda: trials(deployment) and deployment.kubernetes.crashing.add(replica)
    with suppress(ShardwrightError):
        deployment.reconcile()
    assert len(trials(deployment)) == 1
    assert template_images(deployment) == {OPEN}


def test_a_tag_that_each_pod_pulls_stays_and_only_the_pods_restart(monkeypatch):
    deployment = insecure(edit=image(OPEN, imagePullPolicy="Always"))
    assert_untouched(deployment, deployment.deploy().report, "has valkey 9.1.2")
    monkeypatch.setitem(ENGINES, OPEN, ("valkey", FIXED))
    for _ in range(2):
        assert deployment.deploy().report.healthy
        assert restarts(deployment) == [*deployment.kubernetes.members]
    assert versions(deployment) == {FIXED}
    assert template_images(deployment) == {OPEN}


def test_no_server_goes_down_to_the_patch(monkeypatch):
    deployment, newer = insecure(), f"{REPOSITORY}:9.1.90-alpine"
    deployment.kubernetes.server("cache-server-1").version = "9.1.90"
    monkeypatch.setitem(ENGINES, newer, ("valkey", "9.1.90"))
    deployment.deploy()
    assert pod_images(deployment) == {newer}


@pytest.mark.sampled(4)
@pytest.mark.parametrize("effects", range(1, 40, 2))
@pytest.mark.parametrize("mode", ["cluster", "two-copies"])
def test_an_interrupted_roll_is_continued(mode, effects):
    deployment, left = insecure(mode), count(effects, -1)
    deployment.is_killed = lambda: next(left) <= 1
    with suppress(Killed):
        deployment.deploy()
    deployment.is_killed = bool
    deployment.clock.sleep(60)
    assert deployment.deploy().report.healthy
    assert_patched(deployment)
    assert restarts(deployment) == [*deployment.kubernetes.members]


def test_a_patch_that_no_pod_runs_yet_gives_way_to_a_repair():
    deployment = insecure()
    kill_deploy(deployment, lambda: any(write[:2] == ("apply", "StatefulSet") for write in deployment.api.writes))
    deployment.kubernetes.without_image |= {(node, PATCH) for node in deployment.api.objects["Node"]}
    deployment.kubernetes.evict(deployment.kubernetes.replica())
    assert not all(map(is_ready, deployment.kubernetes.members.values()))
    assert deployment.reconcile().report.healthy
    assert template_images(deployment) == {OPEN}
    assert len(restarts(deployment)) == 1
    assert [*end_faults(deployment)] == []


def test_the_reconciler_does_not_repeat_a_roll_whose_first_pod_has_failed():
    deployment = insecure()
    kubernetes, nodes = deployment.kubernetes, deployment.api.objects["Node"]
    deployment.judge = lambda: restarts(deployment) and kubernetes.without_image.update((one, PATCH) for one in nodes)
    with pytest.raises(ShardwrightError):
        deployment.reconcile()
    assert deployment.reconcile().report.healthy
    deployment.judge = tuple
    kubernetes.without_image.clear()
    deployment.api.writes.clear()
    assert_untouched(deployment, deployment.reconcile().report, "the last one has not reached all pods")


@pytest.mark.parametrize("way", ["stop", "deleted StatefulSet"])
def test_the_patch_outlasts(way):
    deployment = insecure()
    deployment.deploy()
    if way == "stop":
        deployment.run(Command.STOP, allow=("stops-servers",))
        deployment.run(Command.START)
    else:
        deployment.api.remove("StatefulSet", "cache-server")
    deployment.api.writes.clear()
    deployment.deploy()
    assert_patched(deployment)
    assert trials(deployment) == []


def without_watchers(deployment):
    for sandbox in deployment.kubernetes.sandboxes.values():
        sandbox.token = b"1-beat-5"
    return deployment


@pytest.mark.parametrize(("mode", "verb"), [("cluster", "reconcile"), ("two-copies", "deploy")])
def test_servers_of_an_earlier_release_restart_once_for_their_watcher(mode, verb):
    deployment = without_watchers(deployed(mode))
    judging_each_moment(deployment)
    assert deployment.run(Command.DRIFT).report.healthy
    assert deployment.deploy(dry=True).changed
    for _ in range(2):
        report = getattr(deployment, verb)().report
        assert report.healthy
        assert put_off(report) == []
        assert restarts(deployment) == [*deployment.kubernetes.with_servers]
    assert [write for write in deployment.api.writes if write[:2] == ("apply", "StatefulSet")] == []
    assert [*end_faults(deployment)] == []


def test_the_patch_and_the_watcher_share_one_roll():
    deployment = without_watchers(insecure())
    for _ in range(2):
        assert put_off(deployment.deploy().report) == []
    assert_patched(deployment)
    assert restarts(deployment) == [*deployment.kubernetes.members]


def test_the_watcher_does_not_wait_for_a_missing_tag(monkeypatch):
    deployment = without_watchers(insecure())
    monkeypatch.delitem(ENGINES, PATCH)
    (warning,) = put_off(deployment.deploy().report)
    assert "watcher" not in warning
    assert restarts(deployment) == [*deployment.kubernetes.members]
    assert template_images(deployment) == {OPEN}


def test_a_restart_for_the_watcher_pulls_no_other_series(monkeypatch):
    deployment = without_watchers(deployed("sentinel", image("valkey/valkey:latest", imagePullPolicy="Always")))
    monkeypatch.setitem(ENGINES, "valkey/valkey:latest", ("valkey", "9.2.9"))
    assert_untouched(deployment, deployment.deploy().report, "has valkey 9.2.9", "valkey/valkey:latest")


def test_an_edit_that_restarts_the_pods_brings_the_watcher_without_a_warning():
    deployment, edit = without_watchers(deployed("sentinel")), {"settings": {"tcp-backlog": 1024}}
    assert "roll-put-off" not in [finding.code for finding in deployment.deploy(edit, dry=True).preview.warnings]
    assert put_off(deployment.deploy(edit).report) == []
