"""The plan for a new CA in `tls.secret`. A container is written as its sets, ``CA:HANDSHAKE``, the mounted one last."""

from dataclasses import replace

import pytest
from tests.kit.projects.certificates import Authority

from shardwright.model.certificates import PODS, Certificates, Leaf
from shardwright.model.secret import Secret
from shardwright.platforms.kubernetes.ca_change import name_of_set, obstacle, parse_look, plan_ca_change

OLD, NEW = "old:works new:unverified", "new:works"


class Files:
    def __init__(self, directory):
        authorities = {name: Authority(directory, name) for name in ("old", "new", "stray")}
        self.cas = {name: one.cert.read_text() for name, one in authorities.items()}
        self.cas |= {"both": self.cas["old"] + self.cas["new"], "empty": ""}
        self.cas["crlf"] = self.cas["new"].replace("\n", "\r\n")
        cert, key = authorities["new"].leaf("pods", "*.redis.svc")
        self.wanted = Certificates(self.cas["new"], "", {PODS: Leaf(cert.read_text(), Secret(key.read_text()))}, None)

    def container(self, sets, kind="server", pod="a"):
        lines = []
        for word in sets.split():
            name, handshake = word.split(":")
            lines += [f"shardwright-set {name} {handshake}", *self.cas[name].splitlines(), ""]
        return parse_look(pod, kind, lines)

    def plan(self, ca="new", **kinds):
        """For two equal pods."""
        containers = [self.container(sets, kind, pod) for pod in "ab" for kind, sets in kinds.items()]
        return plan_ca_change(replace(self.wanted, ca=self.cas[ca]), containers)


@pytest.fixture(scope="module")
def files(tmp_path_factory):
    return Files(tmp_path_factory.mktemp("cas"))


@pytest.mark.parametrize(
    "sets", [NEW, "new:silent", "new:absent", "new:works new:works", "new:unverified new:unverified", "crlf:works"]
)
def test_the_same_ca_needs_no_change(files, sets):
    assert files.plan(server=sets) is None


@pytest.mark.parametrize(
    ("ca", "sets", "shown"),
    [
        pytest.param("new", OLD, "old", id="a new CA"),
        pytest.param("new", "old:works", "old", id="a late kubelet"),
        pytest.param("new", "old:unverified new:works", "new", id="an ended run"),
        pytest.param("new", f"empty:rejected stray:unverified {OLD}", "old", id="several edits"),
        pytest.param("both", "both:works old:works both:works", "old", id="both CAs and a new certificate"),
        pytest.param("new", "both:works new:works", "both", id="only the old CA leaves"),
        pytest.param("new", "new:unverified", "", id="nothing kept"),
        pytest.param("new", "old:unverified new:unverified", "", id="expired"),
        pytest.param("new", "old:absent new:absent", None, id="a waiting guard"),
    ],
)
def test_a_server_first_keeps_the_certificate_that_its_peers_accept(files, ca, sets, shown):
    assert files.plan(ca, server=sets).servers.get("a") == shown


def test_only_cas_that_members_use_are_trusted_meanwhile(files):
    assert files.plan(server=f"stray:unverified {OLD}").cas == files.cas["new"] + files.cas["old"]


@pytest.mark.parametrize(
    ("others", "group_sizes"),
    [
        ({"sentinel": OLD}, [1, 1]),
        ({"sentinel": "new:unverified"}, [1, 1]),
        ({"sentinel": "old:works both:works"}, [1, 1]),
        ({"sentinel": "old:unverified new:works"}, []),
        ({"sentinel": "old:absent new:absent"}, []),
        ({"sentinel": OLD, "haproxy": "old:works empty:absent"}, [4]),
        ({"sentinel": NEW, "haproxy": "old:works empty:absent"}, [2]),
        ({"sentinel": "both:works new:works", "haproxy": "both:works empty:absent"}, []),
    ],
)
def test_only_containers_that_would_refuse_the_servers_restart(files, others, group_sizes):
    assert [len(group) for group in files.plan(server=OLD, **others).restarts] == group_sizes


@pytest.mark.parametrize(
    ("kinds", "ending"),
    [
        ({"server": OLD}, "will need its ca.crt"),
        ({"server": "new:unverified"}, "refuse new links from each other for that moment"),
        ({"server": OLD, "sentinel": OLD}, "unable to fail over until the last is back"),
        ({"server": OLD, "haproxy": "old:works empty:absent"}, "the Service is down until they are back"),
    ],
)
def test_each_outage_is_announced(files, kinds, ending):
    warning = files.plan(**kinds).announcement("mine")
    assert warning.code == "clients-affected"
    assert warning.message.endswith(ending)


@pytest.mark.parametrize(
    ("sets", "is_current", "reason"),
    [
        (OLD, True, ""),
        ("old:works", False, "the kubelet has not given a the new files"),
        ("old:silent new:unverified", True, "the server of a does not answer"),
    ],
)
def test_a_change_waits_for_all_files_and_answers(files, sets, is_current, reason):
    container = files.container(sets)
    if is_current:
        container = replace(container, mounted=replace(container.mounted, name=name_of_set(files.wanted)))
    assert obstacle(container, files.wanted) == reason
