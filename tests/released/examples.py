"""Lets a release write an example of each format that 0.3.0 brought. For `record.py`."""

import base64
import json
import re
import shutil
import subprocess
import sys

import redis
import yaml
from tests.kit.engines.modules import build_module
from tests.kit.hosts import old_setups
from tests.kit.kubernetes.api_server import api_server
from tests.kit.lab import Lab
from tests.kit.loopback.servers import bundled_binary
from tests.kit.waiting import wait_for
from tests.released.project import ENGINE, IMPORTED, KEYS, MAIN, PASSWORD, PATCH

TAKE_OVER = "--allow=take-over,restarts-without-replica"
NO_REPLICA = "--allow=restarts-without-replica"
HOST_FILES = (
    "/etc/shardwright/trial/6379.old-server",
    "/etc/shardwright/trial/6379.taken-over",
    "/etc/shardwright/trial/6379.give-back",
    "/etc/systemd/system/redis-server.service.d/zz-shardwright.conf",
    "/var/lib/shardwright-reboot-trial",
)
VALUES = """\
image: registry.example.com/shardwright:VERSION
imagePullPolicy: Always
imagePullSecrets: [pull]
cluster:
  engine: valkey
  shards: 4
  kubernetes:
    image: docker.io/valkey/valkey:9.1
    storage: {size: 5Gi}
  settings: {maxmemory: 100mb, lazyfree-lazy-expire: yes}
  security:
    password: {secret: cache-login/password}
allow: [deletes-volumes]
interval: 120
clusterRole: true
networkPolicy:
  enabled: true
  apiServer: {ports: [6443], to: [{ipBlock: {cidr: 192.0.2.1/32}}]}
  egress: [{ports: [{port: 22}]}]
  metricsFrom: [{namespaceSelector: {}}]
resources: {limits: {memory: 600Mi}}
podSecurityContext: {runAsUser: 1234}
podLabels: {team: shop}
podAnnotations: {owner: shop}
nodeSelector: {disk: ssd}
affinity: {nodeAffinity: {}}
tolerations: [{key: dedicated, operator: Exists}]
priorityClassName: high
env: [{name: A, value: b}]
envFrom: [{secretRef: {name: more}}]
volumes: [{name: more, secret: {secretName: more}}]
volumeMounts: [{name: more, mountPath: /more}]
"""
WITHOUT_PODS = """
from dataclasses import make_dataclass
from types import SimpleNamespace
from shardwright.app.reconcile import reconciler
from shardwright.model.consent import missing_consent
from shardwright.model.plan import Hazard

def deploy(environment, allowed, progress, **_):
    if refusal := missing_consent((Hazard("moves-most-slots", "cache", "most slots move"),), allowed, "the deploy"):
        raise refusal
    shards = [SimpleNamespace(primary=None, replicas=[None])] * 4
    fields = dict(findings=(), shards=shards, sentinels=None, slots_served=16384, missing=(), servers_healthy=True)
    report = make_dataclass("Report", fields)(**fields)
    return reconciler.Deployed(report, (), frozenset(f"pvc-{n}" for n in range(8)), frozenset())

reconciler.deploy_unattended = deploy
"""
"""Stands in for the reconciler's deploy, which needs pods. It asks for one consent."""


def write_all(project):
    for write in (partial_backup, backup_with_modules, interrupted_import, takeover, helm_release):
        write(project)


def start(project, *words, before="", **variables):
    code = f"{before}{MAIN}main(prog_name='shardwright')"
    variables = project.variables | variables
    return subprocess.Popen([sys.executable, "-c", code, *words], cwd=project.directory, env=variables)


def partial_backup(project):
    """`sets/partial`: manifest format 2. The servers of the second shard are down."""
    three = project.other("three", range(7390, 7393))
    three.init()
    three.spec.write_text(three.spec.read_text().replace("replicas: 1", "replicas: 0"))
    try:
        three.shardwright("deploy", three.name)
        with three.client() as cluster:
            cluster.mset_nonatomic(KEYS)
            second = cluster.nodes_manager.get_node_from_slot(8000).port
        three.run(three.base / "prefix/three/shardwright-service", "stop", second)
        three.shardwright("backup", three.name, "--to", "sets/partial", "--partial")
    finally:
        three.stop()
    shutil.rmtree(three.base)


def build_modules(project):
    """One module with keys of its own type, and one that reports indexes as RediSearch does."""
    tally = build_module(project.directory / "tally.so", version=7)
    return tally, build_module(project.directory / "search.so", "search", indexes=True)


def backup_with_modules(project):
    """`sets/modules`: manifest format 3. The modules are left out: tests build them."""
    tally = project.other("tally")
    files = build_modules(project)
    modules = [{"name": file.stem, "path": str(file), "arguments": [40]} for file in files]
    tally.init("--mode", "standalone", more=yaml.safe_dump({"modules": modules}))
    try:
        tally.shardwright("deploy", tally.name)
        with tally.client(redis.Redis) as server:
            server.mset(KEYS)
            server.execute_command("tally.add", "visits")
            server.execute_command("search.indexes", 2)
        tally.shardwright("backup", tally.name, "--to", "sets/modules")
    finally:
        tally.stop()
    shutil.rmtree(tally.base)
    for file in files:
        file.unlink()


def interrupted_import(project):
    """The environment `importing`: its data has the mark, and some keys of `source.rdb`."""
    importing = project.other("importing")
    importing.init("--mode", "standalone")
    try:
        importing.shardwright("deploy", importing.name)
        with importing.client(redis.Redis) as server:
            server.mset(IMPORTED)
            server.save()
            shutil.copy(f"{server.config_get('dir')['dir']}/dump.rdb", project.directory / "source.rdb")
            server.flushall()
            with start(importing, "import", importing.name, "--from=source.rdb", "--bandwidth=2kb") as process:
                try:
                    wait_for(server.dbsize, "the first keys arrive", 120)
                finally:
                    process.kill()
            assert server.dbsize() < len(IMPORTED)
    finally:
        importing.stop()


def takeover(project):
    """The environment `taken`, with the files of its takeover. The old server had no service; its files are in `old`."""
    taken = project.other("taken")
    (project.directory / "old").mkdir()
    (project.directory / "old/valkey.conf").write_text("appendonly yes\nappendfilename old.aof\ndbfilename old.rdb\n")
    try:
        with taken.old_server(bundled_binary()), taken.client(redis.Redis) as server:
            server.mset(KEYS)
            options = ("--name", "taken", "--standalone", "--password-env", "SHARDWRIGHT_PASSWORD")
            taken.shardwright("adopt", f"127.0.0.1:{taken.ports[0]}", *options)
            text = re.sub(r"(?m)^engine:.*(\n +.*)*", ENGINE, taken.spec.read_text())
            taken.spec.write_text(re.sub(r"(?m)^paths:.*(\n +.*)*", "paths: {base: ../../.shardwright/taken}", text))
            taken.shardwright("deploy", taken.name, TAKE_OVER)
    finally:
        taken.stop()


def helm_release(project):
    """`helm`: values and objects. `reconciler`: its spec, and its status in three phases.

    The release's `reconcile` writes the status, to an API server in memory.
    """
    (project.directory / "helm").mkdir()
    (project.directory / "helm/values.yaml").write_text(VALUES.replace("VERSION", project.version))
    rendered = project.render_chart(shutil.which("helm"), "helm/rendered")
    (spec,) = (one for (kind, _), one in rendered.items() if kind == "ConfigMap")
    (home := project.directory / "reconciler").mkdir()
    (home / "cluster.yml").write_text(spec["data"]["cluster.yml"])
    space, seen = "/api/v1/namespaces/redis", {}
    status = f"{space}/configmaps/cache-status"
    with api_server() as there:
        plain = there.answer

        def answer(method, path, body):
            """Like a real server, it gives the status an ID, and merges patches. It has no pods, and drops Events."""
            if path.endswith(("/events", "/pods", "/selfsubjectreviews")):
                return (201, body) if path.endswith("/events") else (403, {"message": "that is forbidden"})
            if (method, path) == ("POST", f"{space}/configmaps"):
                body["metadata"]["uid"] = "5f0c1d7e-3b1a-4c58-9a44-0d2b6e8f7a10"
            if (method, path) != ("PATCH", status):
                return plain(method, path, body)
            old = there.objects[status]
            meta, data = dict(old["metadata"]), body.get("data", {})
            for field in body["metadata"].keys() & {"labels", "annotations"}:
                meta[field] = meta.get(field, {}) | body["metadata"][field]
            new = there.put(status, old | {"metadata": meta, "data": old["data"] | data})
            seen[data.get("phase")] = json.dumps(new, indent=1) + "\n"
            return 200, new

        there.answer = answer
        there.put(f"{space}/configmaps/{spec['metadata']['name']}", spec)
        there.put(f"{space}/secrets/cache-login", {"data": {"password": base64.b64encode(PASSWORD.encode()).decode()}})
        config = {
            "current-context": "test",
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
            "clusters": [{"name": "test", "cluster": {"server": there.url}}],
            "users": [{"name": "test", "user": {}}],
        }
        (kubeconfig := project.directory.parent / "kubeconfig").write_text(yaml.safe_dump(config))

        def reconcile(until, *options):
            words = ("reconcile", "reconciler", "--interval=1", *options)
            with start(project, *words, before=WITHOUT_PODS, KUBECONFIG=str(kubeconfig)) as process:
                try:
                    wait_for(until, "the status", 90)
                finally:
                    process.kill()

        reconcile(lambda: "Blocked" in seen)
        consent = re.search(r"moves-most-slots@\w+", seen.pop("Blocked"))[0]
        reconcile(lambda: "Blocked" in seen, f"--allow={consent}")  # one deploy uses it, and the next lacks it
        there.objects[status]["metadata"].setdefault("annotations", {})["shardwright/paused"] = "true"
        reconcile(lambda: "Paused" in seen)
    for phase in ("Proved", "Blocked", "Paused"):
        (home / f"{phase}.json").write_text(seen[phase])


def take_over_debian(trial, lab):
    """Take over Debian's service on a new lab host. Returns the old server."""
    (host,) = lab.fresh(1)
    old_setups.install(host, "redis-server")
    old = old_setups.debian_server(host)
    old.client.mset(KEYS)
    trial.variables["OLD_PASSWORD"] = old_setups.PASSWORD
    trial.shardwright("adopt", f"{host.address}:6379", "--name=trial", "--standalone", "--password-env=OLD_PASSWORD")
    spec = yaml.safe_load(trial.spec.read_text())
    spec["hosts"][0]["name"] = "h1"
    spec["ssh"] = {"user": "deploy", "key": str(host.ssh_key), "known_hosts": str(host.known_hosts)}
    trial.spec.write_text(yaml.safe_dump(spec))
    trial.shardwright("deploy", "trial", TAKE_OVER)
    return old


def write_host(project, folder):
    """Copy into `folder` what a takeover of Debian's service and an interrupted reboot leave on a lab host."""
    lab, trial = Lab.of_this_run("record"), project.other("trial", [6379])
    try:
        host = take_over_debian(trial, lab).host
        done = trial.shardwright("reboot", "trial", f"--run={PATCH}", NO_REPLICA, exits=(5,))
        assert "[reboot-refused]" in done.stderr, done.stderr
        packed = host.exec(f"tar -c {' '.join(HOST_FILES)} | base64").stdout
        folder.mkdir()
        subprocess.run(["tar", "-x"], input=base64.b64decode(packed), cwd=folder, check=True)
    finally:
        lab.down()
