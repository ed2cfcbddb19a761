"""Upgrades that nobody watches restart only what they must. The judges are kubectl and redis-py."""

import platform
import re
import secrets

import pytest
from tests.kit.pods.deployment import import_engine, pods_of
from tests.kit.pods.helm import HELM, needs_helm, release_of
from tests.kit.pods.reconciling import reconciler_of
from tests.kit.pods.sentinel_pods import MODE, import_programs, no_write_lost
from tests.kit.projects.environments import ROOT
from tests.kit.waiting import wait_for

from shardwright.platforms.kubernetes.oci_archive import Entry, image

pytestmark = [pytest.mark.kubernetes, pytest.mark.timeout(900)]
STANDALONE = (MODE[0], "mode: standalone")
RESTART = "--allow=restarts-without-replica"
MISTYPED = "docker.io/local/mistyped:1"
ROLLOUT = ("rollout", "restart", "statefulset", "-l", "shardwright/cluster=cache")


@pytest.fixture
def pods(kubernetes, tmp_path):
    if (lab := kubernetes.lab) is None:
        pytest.skip("images can't be given to the nodes of a cluster that somebody else runs")
    with pods_of(lab, tmp_path, import_engine(lab, tmp_path), f"pipeline-{secrets.token_hex(3)}") as made:
        yield made
        made.kubectl("delete", "statefulsets,pods,pvc", "--all", "--grace-period=1", "--wait=false")


def field(line):
    return "  storage:", f"  {line}\n  storage:"


def run(pods, *words, code=0):
    found, output = pods.run(*words)
    print(*words, output)  # shown after a failure
    assert found == code
    return " ".join(output.split())


def selected(pods, labels):
    return set(
        pods.kubectl("get", "pods", f"--selector={labels}", "--output=jsonpath={.items[*].metadata.uid}").split()
    )


def upgrade(reconciler, phase, *changes):
    before = reconciler.status()["spec"]
    reconciler.pods.write(*changes)
    return reconciler.until_phase(phase, but_spec=before)


def roll(reconciler):
    """The limit is below the reconciler's interval."""
    pods, before = reconciler.pods, reconciler.pods.uids()
    pods.kubectl(*ROLLOUT)
    reconciler.until(lambda: not before & pods.uids(), "new pods", limit=280)
    reconciler.until_phase("Proved")


def another_tag(pods):
    name = f"{pods.image}-next"
    for node in pods.lab.nodes:
        node.exec("ctr", "--namespace=k8s.io", "images", "tag", "--force", pods.image, name)
    return name


def exporter(name):
    return "engine:", f'exporter: {{image: "{name}"}}\nengine:'


def import_without_shell(pods):
    """An image with only one file, like the exporter's plain tags."""
    name, archive = "docker.io/local/redis_exporter:v1", pods.directory / "scratch.tar"
    archive.write_bytes(image(platform.machine(), [Entry("redis_exporter", 0o755, b"")], {}).archive(name))
    pods.lab.import_image(archive)
    return name


def contents(pods):
    """What a deploy writes."""
    output = "--output=jsonpath={.items[*].data} {.items[*].spec}"
    return pods.kubectl("get", "configmaps,secrets,statefulsets", "--selector=shardwright/cluster", output)


@pytest.mark.long
def test_neither_a_label_nor_a_mistyped_image_stops_the_only_server(pods):
    pods.write(STANDALONE)
    run(pods, "deploy")
    before = pods.uids()
    pods.write(STANDALONE, (pods.image, MISTYPED))
    assert "[image-unusable]" in run(pods, "deploy", RESTART, code=5)
    assert MISTYPED not in pods.kubectl("get", "statefulsets", "--output=json")
    pods.write(STANDALONE, exporter(import_without_shell(pods)))
    assert "docker.io/local/redis_exporter:v1-alpine" in run(pods, "deploy", RESTART, code=5)
    assert pods.endpoints() == {"cache-server-0"}
    pods.write(STANDALONE, field("labels: {version: b}"))
    run(pods, "deploy")
    assert selected(pods, "version=b") == before


@pytest.mark.long
def test_the_reconciler_gives_a_sidecar_that_crashes_to_one_pod_and_leaves_that_alone(pods):
    crashing = "docker.io/local/crashing:1"
    import_programs(pods.lab, pods.directory, crashing, {"/redis_exporter": "/usr/bin/false"})
    pods.write(MODE)
    with reconciler_of(pods) as reconciler:
        reconciler.start()
        reconciler.until_phase("Proved")
        before = pods.uids()
        upgrade(reconciler, "Failed", MODE, exporter(crashing))
        after, failures = pods.uids(), reconciler.deploys("failed")
        assert len(before - after) == 1
        reconciler.until(lambda: reconciler.deploys("failed") >= failures + 3, "three more deploys", limit=400)
        assert pods.uids() == after
        assert len(pods.endpoints()) == 2
        assert "-exporter does not run" in reconciler.status()["message"]

        upgrade(reconciler, "Proved", MODE)
        assert len(before & pods.uids()) == 2


@pytest.mark.long
def test_the_only_server_gets_only_images_and_limits_that_work(pods):
    pods.write(STANDALONE)
    run(pods, "deploy")
    pods.clients()[0].setrange("large", 40_000_000, "x")
    before, empty = pods.uids(), "docker.io/local/no-engine:1"
    import_programs(pods.lab, pods.directory, empty, {"/bin/dash": "/bin/dash"})
    users = "users: {metrics: {role: exporter, password: {env: NEXT_PASSWORD}}}"
    for change, code, words in (
        ((pods.image, empty), 5, "valkey-server: not found"),
        (("engine:", f'{users}\nexporter: {{image: "{MISTYPED}"}}\nengine:'), 5, "ErrImageNeverPull"),
        (field("resources: {limits: {memory: 32Mi}}"), 4, "could not load its data"),
    ):
        pods.write(STANDALONE, change)
        assert words in run(pods, "deploy", RESTART, code=code)
        assert pods.uids() == before

    pods.write(STANDALONE, (pods.image, another_tag(pods)))
    assert "image-untried" not in run(pods, "deploy", RESTART)
    assert "try the image" not in run(pods, "deploy")
    pods.kubectl("create", "quota", "full", "--hard=count/statefulsets.apps=1")
    pods.kubectl("wait", "quota/full", "--for=jsonpath={.status.used}", "--timeout=55s")
    pods.write(STANDALONE)
    assert "image-untried" in run(pods, "deploy", RESTART)
    assert pods.clients()[0].strlen("large") == 40_000_001


@pytest.mark.long
@pytest.mark.parametrize(
    ("shape", "consent"),
    [
        ((MODE[0], 'mode: sentinel\nsettings: {min-replicas-to-write: "2"}'), "pauses-writes"),
        (("engine:", "replicas: 0\nengine:"), "restarts-without-replica"),
    ],
    ids=["sentinel", "cluster"],
)
def test_beside_a_pod_without_its_image_only_an_allowed_repair_is_written(pods, shape, consent):
    pods.write(shape)
    run(pods, "deploy")
    name = pods.kubectl("get", "pods", "--output=name").split()[-1]
    pods.kubectl("set", "image", name, f"server={MISTYPED}")
    wait_for(lambda: "ErrImageNeverPull" in pods.kubectl("get", name, "--output=json"), limit=180)
    before, image = contents(pods), another_tag(pods)
    pods.write(shape, (pods.image, image))
    for words in (("deploy", "--dry"), ("deploy",)):
        assert f"--allow {consent}" in run(pods, *words, code=4)
    assert contents(pods) == before
    run(pods, "deploy", f"--allow={consent}")
    images = "--output=jsonpath={.items[*].spec.containers[0].image}"
    assert pods.kubectl("get", "pods", "--selector=shardwright/shard", images).split() == [image] * 3

    # Without its Service, a server can't be asked about its restart.
    before = contents(pods)
    pods.kubectl("delete", "service", name.removeprefix("pod/"))
    pods.write(shape)
    assert f"--allow {consent}" in run(pods, "deploy", code=4)
    assert contents(pods) == before
    pods.write(shape, (pods.image, image))
    run(pods, "deploy")


@pytest.mark.long
def test_a_blocked_reconciler_creates_deleted_objects_without_the_new_image(pods):
    def objects():
        kinds = "services,configmaps,secrets,pdb,statefulsets"
        return set(pods.kubectl("get", kinds, "--selector=shardwright/cluster", "--output=name").split())

    pods.write(STANDALONE)
    run(pods, "deploy")
    pods.clients()[0].set("kept", "1")
    before, names, image = pods.uids(), objects(), another_tag(pods)
    pods.write(STANDALONE, (pods.image, image))
    with reconciler_of(pods) as reconciler:
        for deleted in (
            ("pdb/cache", "service/cache", "configmap/cache", "secret/cache"),
            ("service/cache-server-0", "statefulset/cache-server"),
        ):
            reconciler.stop()
            pods.kubectl("delete", *deleted, "--cascade=orphan")
            reconciler.start()
            assert "restarts-without-replica@" in reconciler.until_phase("Blocked")["hint"]
            assert objects() >= names
            assert image not in pods.kubectl("get", "statefulsets", "--output=json")
            assert pods.uids() == before

        upgrade(reconciler, "Proved", STANDALONE)
        assert pods.uids() == before
        for refused in ("port: a-typo\n", "tls: true\n"):  # neither file leads to the server
            pods.kubectl("delete", "service/cache", "statefulset/cache-server", "--cascade=orphan")
            upgrade(reconciler, "Blocked", STANDALONE, ("platform:", f"{refused}platform:"))
            assert objects() >= names
        upgrade(reconciler, "Blocked", STANDALONE, (pods.image, image))
        reconciler.start(RESTART)
        reconciler.until_phase("Proved")
    assert image in pods.kubectl("get", "pod", "cache-server-0", "--output=json")
    assert pods.clients()[0].get("kept") == b"1"


@pytest.mark.long
@needs_helm
def test_the_line_of_the_manual_prints_why_helm_has_failed(kubernetes, tool_image, tmp_path):
    page = (ROOT / "docs/kubernetes/helm.md").read_text()
    on_failure = re.search(r"--wait (\|\|\n.*)", page)[1]
    with release_of(kubernetes.lab, tool_image, tmp_path) as release:
        pods = release.pods
        pods.write(STANDALONE)
        release.run("install", allow=["restarts-without-replica"])
        before = pods.uids()
        helm = f"{HELM} --kubeconfig={pods.lab.kubeconfig} -n redis upgrade cache {release.chart} --values values.yaml"
        line = f"{helm} --set cluster.kubernetes.image={MISTYPED} --timeout 120s --wait {on_failure}"
        code, output = pods.types(line.replace("-n redis", f"-n {pods.space}"))
        assert code == 1
        assert f'"{MISTYPED}" is not present' in output
        release.finish(release.start("rollback", "cache", "--wait"))
        assert pods.uids() == before


@pytest.mark.long
def test_the_only_server_restarts_on_request_or_with_a_standing_consent(pods):
    pods.write(STANDALONE)
    with reconciler_of(pods) as reconciler:
        reconciler.start()
        reconciler.until_phase("Proved")
        with no_write_lost(lambda: pods.clients()[0]):
            roll(reconciler)
            run(pods, "drift")
            before = pods.uids()
            status = upgrade(reconciler, "Blocked", STANDALONE, field("resources: {limits: {memory: 200Mi}}"))
            assert "Without a token" in status["hint"]
            reconciler.start(RESTART)
            reconciler.until_phase("Proved")
            assert pods.uids() != before
            upgrade(reconciler, "Proved", STANDALONE)

        before = pods.uids()
        assert "restarts-without-replica@" in upgrade(reconciler, "Blocked", MODE)["hint"]
        in_memory = ('["3600 1"]', "[]")
        status = upgrade(reconciler, "Blocked", STANDALONE, in_memory, field("annotations: {checksum: a}"))
        assert "restarts-without-replica@" in status["hint"]
        assert pods.uids() == before


@pytest.mark.long
def test_sentinels_with_tls_restart_for_kubectl_but_not_for_labels(pods):
    tls = ("engine:", "tls: true\nengine:")
    pods.write(MODE, tls, field("labels: {version: a, gone: soon}"))
    run(pods, "deploy", "--allow=makes-ca-in-ci")
    before = pods.uids()
    for version in "ba":
        pods.write(MODE, tls, field(f"labels: {{version: {version}}}"))
        assert "older template" not in run(pods, "deploy", "--dry")
        run(pods, "deploy")
        assert selected(pods, f"version={version},!gone") == before
    assert pods.kubectl("get", "secrets", "--selector=gone", "--output=name") == ""
    assert "nothing was changed" in run(pods, "deploy")
    with reconciler_of(pods) as reconciler:
        reconciler.start()
        reconciler.until_phase("Proved")
        roll(reconciler)
    assert "nothing was changed" in run(pods, "deploy")
