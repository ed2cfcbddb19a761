"""What the chart fills in, and what the reconciler makes of it on a Kubernetes in memory. Like Argo CD, it has no lookup."""

from __future__ import annotations

import json
import re
import shutil
import subprocess
from base64 import b64decode
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

import pytest
import yaml
from tests.kit.engines.releases import FIXED
from tests.kit.fake_cluster.transport import Killed
from tests.kit.fake_kubernetes.api import NAMESPACE
from tests.kit.fake_kubernetes.controllers import ENGINES, server_of
from tests.kit.fake_kubernetes.runs import Deployment, deployed
from tests.kit.pods.helm import CHART, HELM, needs_helm, parent_chart

from shardwright.app.environment import read
from shardwright.app.reconcile.inputs import Inputs, identity_of
from shardwright.errors import PlanError, SpecError
from shardwright.platforms.kubernetes.control.records.chart_defaults import ChartDefaults, read_chart_defaults
from shardwright.platforms.kubernetes.control.records.kept_images import note_proved_images, note_working_images
from shardwright.platforms.kubernetes.control.records.reconciler_status import before_removal, require_status

pytestmark = needs_helm
DEFAULTS = yaml.safe_load((CHART / "default-images.yaml").read_text())
OLD = "valkey/valkey:8.1"
OPEN = "cluster: {mode: sentinel, security: {open: true}}"


def helm(*words: object, values: str) -> subprocess.CompletedProcess[str]:
    line = [HELM, *words, f"--namespace={NAMESPACE}", "--values=-"]
    return subprocess.run(line, input=values, capture_output=True, text=True, timeout=120)


def objects(values: str, *more: str) -> dict[tuple[str, str], dict]:
    done = helm("template", "cache", CHART, "--set=image=tool", *more, values=values)
    assert done.returncode == 0, done.stderr
    return {(one["kind"], one["metadata"]["name"]): one for one in yaml.safe_load_all(done.stdout) if one}


def files(values: str, *more: str) -> dict[str, str]:
    """What the reconciler's pod has in /etc/shardwright."""
    (found,) = (one["data"] for one in objects(values, *more).values() if one.get("immutable"))
    return found


def spec(values: str, *more: str) -> dict:
    return json.loads(files(values, *more)["cluster.yml"])


@pytest.mark.parametrize("values", ["", "cluster:", "cluster: {kubernetes: {}, security: {}}"])
def test_our_own_image_is_enough(values: str) -> None:
    fields = spec(values)
    assert fields["engine"] == "valkey"
    assert fields["kubernetes"]["image"] == DEFAULTS["valkey"]
    assert fields["security"] == {"password": {"secret": "cache-password/password"}}


def test_the_chart_passes_lint_with_only_our_own_image() -> None:
    done = helm("lint", CHART, "--strict", values="image: tool")
    assert done.returncode == 0, done.stdout
    assert "Fail" not in done.stdout + done.stderr


def test_each_default_has_a_full_name_and_a_tag_that_does_not_move() -> None:
    form = r"docker\.io/\w+/\w+:v?\d+\.\d+\.\d+(-alpine)?"
    assert [image for image in DEFAULTS.values() if not re.fullmatch(form, image)] == []


def test_the_manual_names_the_defaults() -> None:
    manual = (CHART.parents[1] / "docs/kubernetes/helm.md").read_text()
    assert [image for image in DEFAULTS.values() if image not in manual] == []


def test_the_global_registry_moves_all_defaults() -> None:
    fields = spec(
        "{global: {imageRegistry: r.example}, cluster: {engine: redis, mode: sentinel, exporter: true, haproxy: {}}}"
    )
    moved = {name: image.replace("docker.io", "r.example") for name, image in DEFAULTS.items()}
    assert fields["kubernetes"]["image"] == moved["redis"]
    assert fields["exporter"]["image"] == moved["exporter"]
    assert fields["haproxy"]["image"] == moved["haproxy"]


@pytest.mark.parametrize(("image", "engine"), [("redis:8", "redis"), ("redis.example/valkey:9", "valkey")])
def test_the_image_tells_the_engine(image: str, engine: str) -> None:
    assert spec(f"cluster: {{kubernetes: {{image: '{image}'}}}}")["engine"] == engine


@pytest.mark.parametrize(
    ("cluster", "words"),
    [
        ("{kubernetes: {image: 'cache:1'}}", "cluster.engine is missing"),
        ("{engine: {product: redis, version: '7.4'}}", "cluster.engine.version does not choose an image"),
        ("{engine: bundled}", "add  cluster.kubernetes.image: "),
    ],
)
def test_an_engine_is_not_guessed(cluster: str, words: str) -> None:
    assert words in helm("template", "cache", CHART, values=f"{{image: tool, cluster: {cluster}}}").stderr


@pytest.mark.parametrize(
    "cluster",
    [
        "{engine: redis, kubernetes: {image: 'redis:7.4'}, security: {open: true}}",
        "{engine: bundled, kubernetes: {nodes: [{name: n1}]}, security: {password: {secret: a/b}}}",
        "{engine: redis, kubernetes: {image: 'redis:7.4'}, users: {default: {role: none}}}",
    ],
)
def test_values_that_name_everything_get_nothing(cluster: str) -> None:
    assert files(f"{{clusterRole: true, cluster: {cluster}}}").keys() == {"cluster.yml"}


def test_the_jobs_get_the_password_and_the_engine() -> None:
    made = objects("{cluster: {backup: {to: /backups}}, backups: {claim: {size: 1Gi}}, restore: {from: /backups}}")
    for role in ("cache-backup-jobs", "cache-reconciler"):
        (rule,) = (rule for rule in made["Role", role]["rules"] if "cache-password" in rule.get("resourceNames", ()))
        assert rule["verbs"] == ["get"]
    drill = made["CronJob", "cache-drills"]["spec"]["jobTemplate"]["spec"]["template"]["spec"]
    assert drill["initContainers"][0]["image"] == DEFAULTS["valkey"]
    assert made["ConfigMap", "cache-backups"]["data"]["chart-defaults.json"] == files("")["chart-defaults.json"]


@pytest.mark.parametrize(
    ("security", "reference"),
    [
        ("{}", "shop-password password"),
        ("{password: {secret: '{{ .Release.Name }}-login/a'}}", "shop-login a"),
        ("{open: true}", " "),
    ],
)
def test_a_parent_chart_knows_the_secret(tmp_path: Path, security: str, reference: str) -> None:
    parent = parent_chart(tmp_path / "app", "cache")
    name, key = (f'{{{{ include "shardwright.passwordSecret{part}" .Subcharts.cache }}}}' for part in ("Name", "Key"))
    (parent / "templates/app.yaml").write_text(f'kind: App\nlogin: "{name} {key}"')
    done = helm("template", "shop", parent, values=f"cache: {{image: tool, cluster: {{security: {security}}}}}")
    assert f'login: "{reference}"' in done.stdout, done.stderr


class Reconciler:
    """What the reconciler of a release would deploy to the Kubernetes of `deployment`."""

    def __init__(self, deployment: Deployment, directory: Path) -> None:
        self.deployment, self.directory = deployment, directory
        with deployment.connection() as api:
            require_status(api, "cache")

    def loads(self, values: str, *more: str):
        (self.directory / "chart-defaults.json").unlink(missing_ok=True)
        for name, text in files(values, *more).items():
            (self.directory / name).write_text(text)
        file = self.directory / "cluster.yml"
        with self.deployment.connection() as api:
            note_working_images(api, "cache")
            return Inputs(file, identity_of(file), api, self.directory).load().spec

    def proves(self) -> None:
        with self.deployment.connection() as api:
            note_proved_images(api, "cache")


def with_image(api, image: str, **status: int) -> None:
    stateful_set = api.objects["StatefulSet"]["cache-server"]
    changed = api.put("StatefulSet", json.loads(json.dumps(stateful_set).replace(OLD, image)))
    api.change(
        "StatefulSet", "cache-server", {"status": {"observedGeneration": changed["metadata"]["generation"], **status}}
    )


def forget(api, *kinds: str) -> None:
    for kind in kinds:
        api.objects[kind].clear()


@pytest.fixture
def new(tmp_path: Path) -> Reconciler:
    return Reconciler(Deployment("cluster"), tmp_path)


@pytest.fixture
def running(tmp_path: Path) -> Reconciler:
    return Reconciler(deployed("sentinel", {"kubernetes": {"image": OLD}}), tmp_path)


def test_a_new_cluster_gets_one_password_for_good(new: Reconciler, tmp_path: Path) -> None:
    first = new.loads("").security.password.reveal()
    secret = new.deployment.api.objects["Secret"]["cache-password"]
    assert b64decode(secret["data"]["password"]).decode() == first
    assert "labels" not in secret["metadata"], "a label would let a removal or a sync delete it"
    assert new.loads("cluster: {shards: 4}").security.password.reveal() == first
    assert Reconciler(Deployment("cluster"), tmp_path).loads("").security.password.reveal() != first


@pytest.mark.parametrize("gone", [(), ("StatefulSet", "Pod"), ("StatefulSet", "PersistentVolumeClaim")])
def test_an_existing_cluster_gets_no_password(running: Reconciler, gone: tuple[str, ...]) -> None:
    forget(running.deployment.api, *gone)
    with pytest.raises(PlanError, match="would lock out the clients"):
        running.loads("cluster: {mode: sentinel}")
    assert "cache-password" not in running.deployment.api.objects["Secret"]


def test_pods_to_take_over_get_no_password(new: Reconciler) -> None:
    with pytest.raises(PlanError, match="would lock out the clients"):
        new.loads("cluster: {kubernetes: {adopt: {app: redis}}}")


def test_an_open_release_stays_open(running: Reconciler) -> None:
    assert running.loads(OPEN).security.password is None
    assert "cache-password" not in running.deployment.api.objects["Secret"]


def test_a_new_cluster_gets_the_default_image(new: Reconciler) -> None:
    assert new.loads("").kubernetes.image == DEFAULTS["valkey"]


@pytest.mark.parametrize(
    ("option", "image"),
    [
        ("interval=60", OLD),
        ("global.imageRegistry=r.example/hub", "r.example/hub/valkey/valkey:8.1"),
        ("cluster.kubernetes.image=valkey:9.0", "valkey:9.0"),
        (f"cluster.kubernetes.image={DEFAULTS['valkey']}", DEFAULTS["valkey"]),
        ("cluster.engine=redis", DEFAULTS["redis"]),
    ],
)
def test_only_the_values_change_the_image_of_a_running_cluster(running: Reconciler, option: str, image: str) -> None:
    assert running.loads(OPEN, f"--set={option}").kubernetes.image == image


def test_pods_without_their_stateful_set_keep_their_image(running: Reconciler) -> None:
    forget(running.deployment.api, "StatefulSet")
    assert running.loads(OPEN).kubernetes.image == OLD


def test_the_third_sentinel_alone_does_not_make_a_cluster_new(tmp_path: Path) -> None:
    two = Reconciler(deployed("sentinel", {"replicas": 1, "haproxy": {"image": "haproxy:3"}}), tmp_path)
    two.proves()
    api = two.deployment.api
    api.remove("StatefulSet", "cache-server")
    forget(api, "Pod")
    api.change("StatefulSet", "cache-sentinel", {"status": {"replicas": 1, "updatedReplicas": 1, "readyReplicas": 1}})
    assert two.loads(OPEN, "--set=cluster.replicas=1").kubernetes.image == OLD


def test_sidecars_keep_their_images_and_new_ones_get_the_default(tmp_path: Path) -> None:
    sidecars = "--set=cluster.exporter=true,cluster.haproxy=true"
    with_exporter = Reconciler(deployed("sentinel", {"exporter": {"image": "own/exporter:1"}}), tmp_path)
    loaded = with_exporter.loads(OPEN, sidecars)
    assert loaded.exporter.image == "own/exporter:1"
    assert loaded.haproxy.image == DEFAULTS["haproxy"]


@pytest.mark.parametrize(
    ("status", "image"),
    [
        ({"replicas": 3, "updatedReplicas": 1, "readyReplicas": 3}, OLD),
        ({"replicas": 1, "updatedReplicas": 1, "readyReplicas": 0}, OLD),
        ({"replicas": 3, "updatedReplicas": 3, "readyReplicas": 2}, "docker.io/valkey/valkey:9.0.1"),
    ],
)
def test_a_rollback_undoes_only_an_upgrade_that_has_not_finished(running: Reconciler, status, image: str) -> None:
    running.proves()
    with_image(running.deployment.api, "docker.io/valkey/valkey:9.0.1", **status)
    assert running.loads(OPEN).kubernetes.image == image


@pytest.mark.parametrize(("with_data", "image"), [(False, OLD), (True, DEFAULTS["valkey"])])
def test_a_removed_cluster_keeps_its_image_as_long_as_its_data(
    running: Reconciler, with_data: bool, image: str
) -> None:
    running.proves()
    with running.deployment.connection() as api:
        list(before_removal(api, "cache", with_data=with_data))
    forget(running.deployment.api, "StatefulSet", "Pod")
    assert running.loads(OPEN).kubernetes.image == image


@pytest.mark.parametrize("restarts", [1, 3], ids=["interrupted", "finished"])
def test_the_default_image_gets_a_patch_that_no_later_chart_takes_back(tmp_path, monkeypatch, restarts: int) -> None:
    first, patch = (f"docker.io/valkey/valkey:{version}" for version in ("9.1.0", FIXED))
    monkeypatch.setitem(ENGINES, first, ("valkey", "9.1.0"))
    monkeypatch.setitem(ENGINES, patch, ("valkey", FIXED))
    deployment = deployed("sentinel", {"kubernetes": {"image": first}})
    reconciler, environment = Reconciler(deployment, tmp_path), deployment.environment()
    reconciler.proves()

    def reconcile() -> None:
        chosen = reconciler.loads(OPEN).kubernetes
        pods = replace(environment.spec.kubernetes, image=chosen.image, has_default_image=chosen.has_default_image)
        deployment.environment = lambda *_: replace(environment, spec=replace(environment.spec, kubernetes=pods))
        deployment.reconcile()

    def deleted_pods() -> list[str]:
        return sorted(write.name for write in deployment.api.writes if write[:2] == ("delete", "Pod"))

    deployment.is_killed = lambda: restarts == 1 and bool(deleted_pods())
    with suppress(Killed):
        reconcile()
    assert len(deleted_pods()) == restarts
    deployment.is_killed = bool
    deployment.clock.sleep(60)
    for _ in range(2):
        reconcile()
        reconciler.proves()
    assert {server_of(pod)["image"] for pod in deployment.kubernetes.members.values()} == {patch}
    assert deleted_pods() == [*deployment.kubernetes.members]


def test_the_stored_note_of_images_opens(new: Reconciler) -> None:
    note = {"shardwright/images": '{"kubernetes.image": "docker.io/valkey/valkey:9.0.8", "later.image": "a:1"}'}
    new.deployment.api.change("ConfigMap", "cache-status", {"metadata": {"annotations": note}})
    assert new.loads("").kubernetes.image == "docker.io/valkey/valkey:9.0.8"


def test_the_file_of_defaults_opens_unless_its_format_is_newer(tmp_path: Path) -> None:
    text = '{"format": 1, "images": ["haproxy.image"], "password": "cache-password/password", "later": true}'
    (tmp_path / "chart-defaults.json").write_text(text)
    assert read_chart_defaults(tmp_path / "cluster.yml") == ChartDefaults("cache-password/password", ("haproxy.image",))
    (tmp_path / "chart-defaults.json").write_text(text.replace("1", "2"))
    with pytest.raises(PlanError, match="its format is 2"):
        read_chart_defaults(tmp_path / "cluster.yml")


def test_a_command_in_the_pod_offers_a_secret_and_no_variable(tmp_path: Path, monkeypatch) -> None:
    (tmp_path / "cluster.yml").write_text(files("cluster: {users: {default: {role: none}}}")["cluster.yml"])
    monkeypatch.setattr("shardwright.app.environment.CHART_MOUNT", str(tmp_path))
    monkeypatch.setenv("KUBERNETES_SERVICE_HOST", "kubernetes.invalid")
    with pytest.raises(SpecError) as refusal:
        read(tmp_path / "cluster.yml", passwords=False)
    assert "password: {secret: NAME/KEY}" in str(refusal.value)
    assert "{env:" not in str(refusal.value)


@pytest.mark.parametrize(
    ("cluster", "is_told"),
    [
        ("{engine: redis}", True),
        ("{kubernetes: {image: 'redis:8.8'}}", True),
        ("{engine: redis, modules: [json]}", False),
        ("{engine: redis, kubernetes: {image: 'redis:7.4'}}", False),
        ("{engine: valkey}", False),
    ],
)
def test_the_notes_say_how_to_load_the_modules_of_redis_8(tmp_path, cluster, is_told):
    # Only an install prints the notes, and that needs Kubernetes. So a copy of the chart has them in a manifest.
    chart = shutil.copytree(CHART, tmp_path / "chart")
    (chart / "templates/NOTES.txt").rename(chart / "notes.txt")
    (chart / "templates/notes.yaml").write_text('notes: {{ tpl (.Files.Get "notes.txt") . | toJson }}')
    done = helm("template", "cache", chart, "--set=image=tool", values=f"cluster: {cluster}")
    assert done.returncode == 0, done.stderr
    assert ("set cluster.modules: [json" in done.stdout) == is_told
