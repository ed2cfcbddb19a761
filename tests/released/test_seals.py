"""Today's code opens what `seals.py` let the releases write."""

import base64
import json
import shutil

import pytest
import redis
from tests.kit.monitoring.sidecar_login import password_in
from tests.released.project import KEYS, since, unpack
from tests.released.readers import api_with, only, serving
from tests.released.seals import SEALED_PORTS

from shardwright.app.reconcile import inputs

SIDECAR = "shardwright:member:sidecar"


@pytest.fixture(params=since("0.7.0"))
def project(request, tmp_path):
    return unpack(request.param, tmp_path)


@pytest.fixture
def objects(project):
    return json.loads(only(project, "chart/objects.json").read_text())


@pytest.fixture
def reconciler(project, objects, tmp_path, monkeypatch):
    """The inputs of a reconciler that starts after an upgrade. Its chart has other default images, and another shard."""
    file = only(project, "chart/cluster.yml")
    spec = json.loads(file.read_text()) | {"shards": 4}
    spec["kubernetes"]["image"] = "docker.io/valkey/valkey:9.2.0"
    spec["exporter"]["image"] = "docker.io/oliver006/redis_exporter:v2.0.0-alpine"
    file.write_text(json.dumps(spec))
    monkeypatch.setattr(inputs, "CHART_MOUNT", file.parent)
    with api_with(objects) as api:
        yield inputs.Inputs(file, inputs.identity_of(file), api, tmp_path)


def test_the_password_of_the_chart_stays(reconciler, objects):
    stored = base64.b64decode(objects["secrets/cache-password"]["data"]["password"]).decode()
    assert reconciler.load().spec.security.default.password.reveal() == stored


def test_the_default_images_of_the_chart_stay(reconciler):
    spec = reconciler.load().spec
    assert spec.kubernetes.image == "docker.io/valkey/valkey:9.1.4"
    assert spec.exporter.image == "docker.io/oliver006/redis_exporter:v1.97.0-alpine"


def test_the_deployed_spec(reconciler):
    assert reconciler.load().spec.shards == 4
    assert reconciler.load_deployed().spec.shards == 3


@pytest.mark.engine
@pytest.mark.skipif(not shutil.which("prometheus-redis-exporter"), reason="the exporter is not installed")
def test_a_deploy_opens_the_seal_and_keeps_the_password_of_the_exporter(project):
    server_port, exporter_port = SEALED_PORTS
    script = only(project, f".shardwright/sealed/config/sealed/{exporter_port}.conf")
    password = password_in(script.read_text())
    script.unlink()  # so only the seal has it
    with serving(project.other("sealed", SEALED_PORTS)) as sealed:
        sealed.shardwright("deploy", "sealed")
        assert sealed.keys("key:*") == KEYS
        assert password_in(script.read_text()) == password
        with redis.Redis(port=server_port, username=SIDECAR, password=password) as exporter:
            assert exporter.ping()
