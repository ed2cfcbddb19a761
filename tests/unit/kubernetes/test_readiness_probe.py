"""The readiness probe with given replies, in the shells of the official images."""

import os
import shutil
import subprocess
from functools import cache

import pytest
import yaml
from tests.kit.pods.pod_specs import SPEC, pods

HOSTNAMES = {"cluster": "my-cache-shard-12-1", "sentinel": "my-cache-server-1", "standalone": "my-cache-server-0"}
PRIMARY = "role:master\n+PONG\n"
REPLICA = "server_time_usec:1800000000999999\nrole:slave\nmaster_link_status:up\nmaster_last_io_seconds_ago:7\n+PONG\n"
HELD = "role:slave\nmaster_link_down_since_seconds:-1\n-MASTERDOWN Link with MASTER is down\n"
SLOTS = "cluster_slots_assigned:16384\ncluster_known_nodes:3\n"
MYSELF = "a1 127.0.0.1:6379@16379 myself,master - 0 0 1 connected"
ITSELF = "*2\n$29\nmy-cache-server-1.default.svc\n$4\n6379\n"
ANOTHER = "*2\n$9\n127.0.0.2\n$4\n7000\n"
READY = [
    ("standalone", "+OK\n+PONG\n", ""),
    ("standalone", "-WRONGPASS\n-NOAUTH Authentication required.\n", ""),
    ("cluster", f"{PRIMARY}{SLOTS}{MYSELF} 0-5460\nb2 127.0.0.2:6379@16379 master - 0 0 2 connected\n", ""),
    ("cluster", f"uptime_in_seconds:30\n{REPLICA}{SLOTS}*0\n", ""),
    ("sentinel", PRIMARY, ITSELF),
    ("sentinel", REPLICA, ANOTHER),
]
UNREADY = [
    ("standalone", "", "", "no answer in 2 s"),
    ("standalone", "+OK\n-LOADING the dataset\n", "", "PING: -LOADING"),
    ("cluster", f"{PRIMARY}{SLOTS}{MYSELF}\n", "", "no slots and no primary"),
    ("cluster", f"{PRIMARY}cluster_slots_assigned:1\n{MYSELF} 0\n", "", "only 1 of 16384"),
    ("cluster", HELD + SLOTS, "", "has not copied"),
    ("cluster", HELD.replace(":-1", ":12") + SLOTS, "", "does not answer PING"),
    ("cluster", f"uptime_in_seconds:29\n{REPLICA}{SLOTS}to\nfrom\nto\n", "", "waits for its peers"),
    ("sentinel", PRIMARY, ANOTHER, "does not follow the primary 127.0.0.2"),
    ("sentinel", PRIMARY, "*-1\n", "names no primary"),
    ("sentinel", PRIMARY, "", "names no primary"),
    ("sentinel", HELD, ANOTHER, "has not copied"),
]
CONNECT = """
connect() {
    echo "$1" >"$2.address"
    while IFS= read -r request; do printf '%s\\n' "$request"; done >"$2.requests"
    if [ "$2" = 6379 ]; then printf %s "$SERVER"; else printf %s "$SENTINEL"; fi
}
standing=standing link_note=link withdrawn=withdrawn secrets=. passwords=server.conf
"""


@cache
def script(mode):
    spec = SPEC.replace("cache", "my-cache").replace(
        "kubernetes:\n", f"mode: {mode}\nkubernetes:\n  namespace: default\n"
    )
    config = next(yaml.safe_load(manifest.text) for manifest in pods(spec) if manifest.kind == "ConfigMap")
    return config["data"]["pod.sh"].replace("\ncase ${1-} in", f"{CONNECT}case ready in")


@pytest.fixture(params=["dash", "busybox"])
def probe(request, tmp_path):
    if not (shell := shutil.which(request.param)):
        pytest.skip(f"{request.param} is not installed")
    (tmp_path / "server.conf").write_text('masterauth old\nmasteruser copier\nmasterauth " \\x41  $b *"')
    (tmp_path / "sentinel.conf").write_text('sentinel sentinel-pass "other"\n')

    def run(mode, server, sentinel="", **variables):
        env = {"PATH": os.environ["PATH"], "HOSTNAME": HOSTNAMES[mode], **variables}
        env |= {"SERVER": server.replace("\n", "\r\n"), "SENTINEL": sentinel.replace("\n", "\r\n")}
        words = ["sh", "-c", script(mode)]
        return subprocess.run(
            words, executable=shell, env=env, cwd=tmp_path, capture_output=True, text=True, timeout=60
        )

    return run


@pytest.mark.parametrize(("mode", "server", "sentinel"), READY, ids=range(len(READY)))
def test_a_healthy_pod_is_ready_and_needs_no_program_but_tr(probe, tmp_path, mode, server, sentinel):
    (tmp_path / "tr").symlink_to(shutil.which("tr"))
    result = probe(mode, server, sentinel, PATH=str(tmp_path))
    assert result.stdout + result.stderr == ""
    assert result.returncode == 0


@pytest.mark.parametrize(("mode", "server", "sentinel", "reason"), UNREADY, ids=range(len(UNREADY)))
def test_an_unready_pod_says_why(probe, mode, server, sentinel, reason):
    result = probe(mode, server, sentinel)
    assert reason in result.stdout
    assert result.returncode == 1


def test_a_new_replica_is_ready_once_all_peers_have_connected(probe):
    assert probe("cluster", f"uptime_in_seconds:3\n{REPLICA}{SLOTS}from\nfrom\n").returncode == 0


def test_the_last_login_of_each_file_is_sent_as_it_is(probe, tmp_path):
    probe("sentinel", PRIMARY, ITSELF)
    assert (tmp_path / "6379.requests").read_text().startswith('AUTH copier " \\x41  $b *"\n')
    assert (tmp_path / "26379.requests").read_text().startswith('AUTH "other"\n')


@pytest.mark.parametrize("mode", ["cluster", "sentinel"])
def test_a_replica_notes_when_it_last_heard_from_its_primary(probe, tmp_path, mode):
    probe(mode, REPLICA, ANOTHER)
    assert "INFO server " in (tmp_path / "6379.requests").read_text()
    assert (tmp_path / "link").read_text() == "1799999993\n"


@pytest.mark.parametrize(("mode", "service"), [("cluster", "SHARD_12_1"), ("standalone", "SERVER_0")])
def test_a_pod_whose_service_has_ipv6_is_asked_by_ipv6(probe, tmp_path, mode, service):
    probe(mode, PRIMARY, **{f"MY_CACHE_{service}_SERVICE_HOST": "fd00::1"})
    assert (tmp_path / "6379.address").read_text() == "::1\n"
