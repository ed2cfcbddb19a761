"""Logins that are common and that a lab's own kubeconfig does not have."""

from __future__ import annotations

import ssl
import subprocess
from functools import partial
from pathlib import Path

import pytest
from tests.kit.fake_cluster.clock import VirtualClock
from tests.kit.kubernetes.api_server import api_server

from shardwright.errors import ShardwrightError
from shardwright.platforms.kubernetes.control.client.api import Api
from shardwright.platforms.kubernetes.control.client.http_proxy import proxy_of
from shardwright.platforms.kubernetes.control.client.kubeconfig import login

CONFIG = """\
current-context: shop
contexts: [{name: shop, context: {cluster: c, user: u, namespace: pods}}]
clusters:
  - name: c
    cluster:
      server: https://rancher.invalid/k8s/clusters/c-abc
      certificate-authority: cert.pem
      tls-server-name: inside.example
      proxy-url: http://127.0.0.1:PORT
users: [{name: u, user: {token: word}}]
"""


def test_a_login_that_has_expired_is_renewed_once() -> None:
    with api_server() as there:
        there.token, tokens = "second", iter(["first", "second", "third"])
        api = Api(lambda: there.login(next(tokens)), "", VirtualClock())
        assert api.objects("Pod") == []
        there.token = "fourth"
        with pytest.raises(ShardwrightError) as refused:
            api.objects("Pod")
        assert (refused.value.code, next(tokens, "")) == ("kubernetes-login", "")


def test_a_server_that_restarts_and_does_not_know_our_rights_yet_is_waited_for() -> None:
    with api_server() as there:
        api = Api(there.login, "", VirtualClock())
        assert api.objects("Pod") == []
        there.lost, there.starting = 1, 5
        assert api.objects("Pod") == []


def test_a_server_with_a_path_another_name_and_a_proxy_is_reached(tmp_path: Path) -> None:
    key, cert = tmp_path / "key.pem", tmp_path / "cert.pem"
    kind = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-keyout", key, "-out", cert]
    name = ["-subj", "/CN=x", "-addext", "subjectAltName=DNS:inside.example"]
    subprocess.run(["openssl", "req", "-x509", *kind, *name], check=True, capture_output=True)
    with api_server() as there:
        there.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        there.tls.load_cert_chain(cert, key)
        (tmp_path / "config").write_text(CONFIG.replace("PORT", there.url.rpartition(":")[2]))
        there.put("/k8s/clusters/c-abc/api/v1/namespaces/pods/pods/one", {})
        api = Api(partial(login, str(tmp_path / "config"), ""), "", VirtualClock())
        assert [pod["metadata"]["name"] for pod in api.objects("Pod")] == ["one"]
        assert there.asked[0] == "CONNECT rancher.invalid:443"


@pytest.mark.parametrize(
    ("server", "passed"),
    [
        ("https://10.1.2.3:6443", True),
        ("https://10.2.2.3:6443", False),
        ("https://a.corp.example", True),
        ("https://corp.example.org", False),
        ("https://127.0.0.1:6443", True),
    ],
)
def test_the_proxy_of_the_environment_is_for_servers_that_no_proxy_does_not_name(
    server: str, passed: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("HTTPS_PROXY", "http://proxy:3128")
    monkeypatch.setenv("NO_PROXY", "10.1.0.0/16, .corp.example")
    assert (proxy_of(server, "") is None) is passed
