"""Lets a release write what 0.7.0 brought: the seal, and the records of a chart without values. For `record.py`."""

import json
import shutil

import redis
from tests.kit.kubernetes.api_server import api_server
from tests.released.marks import SPACE
from tests.released.project import KEYS

SEALED_PORTS = [7367, 7368]
"""Of the server, and of its exporter."""
VALUES = "image: registry.example.com/shardwright:VERSION\ncluster: {exporter: true}\n"
IN_PODS = """
import json, pathlib, ssl, sys, yaml
from shardwright.adapters.clock import RealClock
from shardwright.app.reconcile import inputs
from shardwright.platforms.kubernetes.control.client.api import Api
from shardwright.platforms.kubernetes.control.client.kubeconfig import Login
from shardwright.platforms.kubernetes.control.records import kept_images, key_record, reconciler_status

api = Api(lambda: Login(sys.argv[1], "test", "redis", ssl.create_default_context()), "redis", RealClock())
file = pathlib.Path("chart/cluster.yml").absolute()
inputs.CHART_MOUNT = file.parent
reconciler = inputs.Inputs(file, inputs.identity_of(file), api, pathlib.Path("/srv/home"))
spec = reconciler.load().spec
reconciler_status.create(api, "ConfigMap", {"metadata": {"name": reconciler_status.status_name("cache")}})
kept_images._note(api, "cache", {kept_images.ENGINE: spec.kubernetes.image, kept_images.EXPORTER: spec.exporter.image})
key_record.write_key_record(api, "cache", "")
reconciler.note_deployed()
api.close()
"""


def write_all(project):
    sealed_server(project)
    chart_defaults(project)


def sealed_server(project):
    """The environment `sealed`: its exporter's user is ours, so only the seal tells that user's password."""
    sealed = project.other("sealed", SEALED_PORTS[:1])
    sealed.init("--mode", "standalone", more="exporter: {port_offset: 1}\n")
    try:
        sealed.shardwright("deploy", "sealed")
        with sealed.client(redis.Redis) as server:
            server.mset(KEYS)
    finally:
        sealed.stop()


def chart_defaults(project):
    """`chart`: a release with almost no values. Its files, and what its reconciler sent to an API server in memory."""
    (home := project.directory / "chart").mkdir()
    (home / "values.yaml").write_text(VALUES.replace("VERSION", project.version))
    rendered = project.render_chart(shutil.which("helm"), "chart/rendered", "chart/values.yaml")
    (files,) = (one["data"] for (kind, _), one in rendered.items() if kind == "ConfigMap")
    for name, text in files.items():
        (home / name).write_text(text)
    with api_server() as there:
        project.python(IN_PODS, there.url)
        objects = {path.removeprefix(f"{SPACE}/"): one for path, one in there.objects.items()}
    (home / "objects.json").write_text(json.dumps(objects, indent=1) + "\n")
