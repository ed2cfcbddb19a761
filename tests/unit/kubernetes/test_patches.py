"""What the fields for pods and the patches make of the manifests, and which patches are refused."""

from __future__ import annotations

import kubernetes_validate
import pytest
import yaml
from tests.kit.pods.pod_specs import SPEC, pods

from shardwright.errors import SpecError

SENTINELS = "mode: sentinel\nexporter: {image: 'e:1'}\nusers: {m: {role: exporter, password: {env: OLD_PASSWORD}}}\n"


def objects(field="", more=""):
    made = pods(SPEC.replace("  resources:", f"  namespace: redis\n  {field}\n  resources:") + more)
    return {str(manifest): yaml.safe_load(manifest.text) for manifest in made}


def pod(field="", more=""):
    return [*objects(field, more).values()][-1]["spec"]["template"]["spec"]


def refusals(patch, more=""):
    with pytest.raises(SpecError) as refused:
        objects(f"patches: [{patch}]", more)
    return refused.value.problems


@pytest.mark.parametrize(
    ("given", "ids", "mode"),
    [
        ("", (999, 999, 999), 0o440),
        ("securityContext: {runAsUser: 10001}", (10001, 10001, 10001), 0o440),
        ("securityContext: {runAsUser: 5, runAsGroup: 0, fsGroup: null}", (5, 0, None), 0o444),
        ("securityContext: {fsGroup: 7}", (None, None, 7), 0o440),
        *((f"securityContext: {none}", (None, None, None), 0o444) for none in ("none", "{}", "false")),
    ],
)
def test_pods_get_the_ids_that_are_asked_for_and_can_read_their_secret(given, ids, mode):
    found = pod(given, SENTINELS)
    security = found["securityContext"]
    assert tuple(security.get(name) for name in ("runAsUser", "runAsGroup", "fsGroup")) == ids
    assert (security["runAsNonRoot"], security["seccompProfile"]) == (True, {"type": "RuntimeDefault"})
    assert {volume["secret"]["defaultMode"] for volume in found["volumes"] if "secret" in volume} == {mode}


@pytest.mark.parametrize("more", ["", SENTINELS])
def test_a_patch_changes_nothing_else(more):
    patches = '[{kind: Pod, metadata: {labels: {"on": "1e3"}}}, {kind: Service, metadata: {annotations: {a: "x\\ny"}}}]'
    found = objects(f"patches: {patches}", more)
    for one in found.values():
        if one["kind"] == "Service":
            assert one["metadata"].pop("annotations") == {"a": "x\ny"}
        if one["kind"] == "StatefulSet":
            assert one["spec"]["template"]["metadata"]["labels"].pop("on") == "1e3"
    assert found == objects("", more)


def test_lists_are_merged_by_name_and_later_patches_see_earlier_ones():
    found = objects(
        """patches:
    - kind: Pod
      spec:
        terminationGracePeriodSeconds: 900
        hostNetwork: false
        initContainers: [{name: first, image: "a:1"}]
        containers:
          - {name: logs, image: "logs:1"}
          - name: server
            env: [{name: TZ, value: UTC}, {name: A, value: a}]
            livenessProbe: {periodSeconds: 60}
            volumeMounts: [{name: more, mountPath: /more}]
        volumes: [{name: more, emptyDir: {}}, {name: tmp, emptyDir: {sizeLimit: 1Gi}}]
        affinity:
          podAntiAffinity:
            preferredDuringSchedulingIgnoredDuringExecution:
              - weight: 1
                podAffinityTerm:
                  topologyKey: kubernetes.io/hostname
                  labelSelector: {matchExpressions: [{key: app, operator: In, values: [db]}]}
    - kind: Pod
      spec:
        topologySpreadConstraints: null
        containers: [{name: server, env: [{name: TZ, value: CET}, {name: A, $patch: delete}]}]
    - {kind: Service, metadata: {name: cache}, spec: {ports: [{name: sentinel, appProtocol: redis}]}}
    - {kind: Service, metadata: {name: "cache-server-*", labels: {one: pod}}}""",
        SENTINELS,
    )
    kubernetes_validate.validate(found["StatefulSet cache-server"], "1.34", strict=True)
    spec = found["StatefulSet cache-server"]["spec"]["template"]["spec"]
    server, *_, logs = spec["containers"]
    assert (server["env"], logs["name"]) == ([{"name": "TZ", "value": "CET"}], "logs")
    assert (server["livenessProbe"]["periodSeconds"], "exec" in server["livenessProbe"]) == (60, True)
    assert [one["name"] for one in spec["initContainers"]] == ["first", "hosts", "sentinel"]
    assert (len(spec["affinity"]["podAntiAffinity"]), "topologySpreadConstraints" in spec) == (2, False)
    assert [(one["port"], one["appProtocol"]) for one in found["Service cache"]["spec"]["ports"]] == [(26379, "redis")]
    labelled = [name for name, one in found.items() if "one" in one["metadata"]["labels"]]
    assert labelled == [f"Service cache-server-{n}" for n in range(3)]


APART = "podAntiAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: rack}]}"
OF_THE_SERVER = {
    "$patch: delete": "",
    "$patch: replace, image: 'a:1'": ".image",
    "args: [--port, '1']": ".args",
    "readinessProbe: null": ".readinessProbe",
    "readinessProbe: {tcpSocket: {port: 1}}": ".readinessProbe.tcpSocket",
    "lifecycle: {preStop: {exec: {command: [sleep]}}}": ".lifecycle.preStop.exec",
    "ports: [{name: client, containerPort: 1}]": ".ports[client].containerPort",
    "ports: [{name: redis, containerPort: 6379}]": ".ports[client]",
    "env: [{name: HOSTNAME, value: a}]": ".env[HOSTNAME]",
    "volumeMounts: [{mountPath: /data, readOnly: true}]": ".volumeMounts[/data]",
    "volumeMounts: [{mountPath: /data/6379, name: tmp}]": ".volumeMounts[/data/6379]",
    "resources: {limits: {memory: 8Mi}}": ".resources.limits.memory",
    "securityContext: {runAsUser: 5}": ".securityContext.runAsUser",
}
BREAKING = [
    *(
        ("Pod", f"spec: {{containers: [{{name: server, {change}}}]}}", f"spec.containers[server]{path}")
        for change, path in OF_THE_SERVER.items()
    ),
    ("Pod", "spec: {containers: [{$patch: replace}, {name: a, image: 'a:1'}]}", "spec.containers[server]"),
    ("Pod", "spec: {containers: null}", "spec.containers"),
    ("Pod", "spec: {$patch: delete}", "spec"),
    ("Pod", "spec: {initContainers: [{name: sentinel, restartPolicy: null}]}", "[sentinel].restartPolicy"),
    ("Pod", "spec: {volumes: [{name: data, emptyDir: {}}]}", "spec.volumes[data]"),
    ("Pod", "spec: {volumes: [{name: run, emptyDir: {medium: null}}]}", "spec.volumes[run].emptyDir.medium"),
    ("Pod", "spec: {hostNetwork: true}", "spec.hostNetwork"),
    ("Pod", "spec: {enableServiceLinks: false}", "spec.enableServiceLinks"),
    ("Pod", "spec: {terminationGracePeriodSeconds: 1}", "spec.terminationGracePeriodSeconds"),
    ("Pod", "spec: {securityContext: null}", "spec.securityContext"),
    ("Pod", f"spec: {{affinity: {{{APART}}}}}", "requiredDuringSchedulingIgnoredDuringExecution"),
    ("Pod", "metadata: {labels: {app.kubernetes.io/instance: a}}", "metadata.labels.app.kubernetes.io/instance"),
    ("Pod", "metadata: {labels: {shardwright/manages: cache}}", "metadata.labels.shardwright/manages"),
    ("Service", "metadata: {labels: {shardwright/cluster: null}}", "metadata.labels.shardwright/cluster"),
    ("Service", "spec: {selector: {a: b}}", "spec.selector"),
    ("Service", "spec: {type: LoadBalancer}", "spec.type"),
    ("Service", "spec: {internalTrafficPolicy: Local}", "spec.internalTrafficPolicy"),
    ("Service", "spec: {ports: [{name: sentinel, port: 1}]}", "spec.ports[sentinel].port"),
]


@pytest.mark.parametrize(("kind", "body", "path"), BREAKING)
def test_a_patch_that_breaks_the_cluster_is_refused_by_name(kind, body, path):
    problems = refusals(f"{{kind: Pod}}, {{kind: {kind}, {body}}}", SENTINELS)
    named = [one for one in problems if one.found.endswith(f"{path} of a {kind}")]
    assert [(one.code, one.path, one.line) for one in named] == [("patch-breaks-cluster", "kubernetes.patches[1]", 7)]


def test_without_spread_a_patch_may_keep_pods_apart():
    found = pod(f"patches: [{{kind: Pod, spec: {{affinity: {{{APART}}}}}}}]", "spread: none\n")
    assert found["affinity"] == yaml.safe_load(APART)


@pytest.mark.parametrize(
    ("patch", "code", "words"),
    [
        ("{kind: Pod, spec: {containers: [{name: sever, env: []}]}}", "patch-malformed", "containers: server"),
        ("{kind: Pod, spec: {containers: [{image: 'a:1'}]}}", "patch-malformed", "the field name"),
        ("{kind: Pod, spec: {containers: [{containerPort: 1, name: [a]}]}}", "patch-malformed", "the field name"),
        ("{kind: Pod, spec: {containers: {name: server}}}", "patch-malformed", "no list of maps in spec.containers"),
        ("{kind: Pod, spec: {$retainKeys: [a]}}", "patch-malformed", "$retainKeys"),
        ("{kind: Pod, metadata: {name: cache-shard-1-0}}", "patch-malformed", "for all pods"),
        ("{kind: Service, metadata: {name: cach}}", "patch-unused", "such as cache-nodes, cache"),
    ],
)
def test_a_patch_that_would_not_do_what_it_says_is_refused(patch, code, words):
    (problem,) = refusals(patch)
    assert problem.code == code
    assert words in f"{problem.found} {problem.wanted} {problem.hint}"
