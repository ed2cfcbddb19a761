"""Kubeconfig files as providers and people write them, and who the server must take their user for.

`CASES` is judged twice: shardwright must send what a case says, and so must kubectl.
"""

from __future__ import annotations

import json
import ssl
from base64 import b64encode, urlsafe_b64encode
from contextlib import contextmanager
from dataclasses import dataclass, field
from urllib.parse import parse_qs

from tests.kit.kubernetes.scripted_server import answer, scripted_server
from tests.kit.projects.certificates import Authority, openssl

SECRET = "can4ry-client-secret"
V1, BETA = "client.authentication.k8s.io/v1", "client.authentication.k8s.io/v1beta1"


def jwt(name, end):
    claims = json.dumps({"sub": name, "exp": int(end)})
    return ".".join(urlsafe_b64encode(part.encode()).decode().rstrip("=") for part in ("{}", claims, "signed"))


FRESH, EXPIRED = jwt("fresh", 4e9), jwt("expired", 1e9)


def config(user, cluster="certificate-authority-data: <CA>"):
    """A kubeconfig. Both arguments are fields in YAML's flow style."""
    return f"""\
apiVersion: v1
kind: Config
preferences: {{}}
current-context: shop
contexts: [{{name: shop, context: {{cluster: c, user: u, namespace: pods}}}}]
clusters: [{{name: c, cluster: {{server: "<URL>", {cluster}}}}}]
users: [{{name: u, user: {{{user}}}}}]
"""


def plugin(status, version=BETA, before=""):
    """A script that prints an ExecCredential. `status` is JSON, in which the shell expands variables."""
    credential = f'{{"kind": "ExecCredential", "apiVersion": "{version}", "spec": {{}}, "status": {status}}}'
    return f"#!/bin/sh\n{before}\ncat <<END\n{credential}\nEND\n"


def oidc(fields):
    issuer = 'idp-issuer-url: "<URL>/", idp-certificate-authority-data: <CA>, client-id: shop'
    return config(f"auth-provider: {{name: oidc, config: {{{issuer}, {fields}}}}}")


@dataclass
class Case:
    """Files by path, the headers and the name in the certificate that the server must get, and KUBECONFIG."""

    files: dict
    identity: dict
    paths: list = field(default_factory=lambda: ["config"])


def bearer(token):
    return {"authorization": [f"Bearer {token}"]}


CERTIFICATE = "client-certificate-data: <CERT>, client-key-data: <KEY>"
ALICE = {"certificate": ["alice"]}
PRINTS_WORDS = plugin('{"token": "$AWS_PROFILE$*", "expirationTimestamp": "2099-01-01T00:00:00Z"}')
READS_CLUSTER = """\
for part in '"interactive": *false' '"server": *"<URL>"' '"certificate-authority-data": *"<CA>"' '"audience": *"a"'; do
    echo "$KUBERNETES_EXEC_INFO" | grep -q "$part" || exit 1
done"""
CASES = {
    "k3s": Case({"config": config(CERTIFICATE)}, ALICE),
    "minikube": Case(
        {
            "config": config(
                "client-certificate: ../alice.crt, client-key: ../alice.key",
                "certificate-authority: ../ca.crt, extensions: [{name: cluster_info, extension: {provider: minikube}}]",
            )
        },
        ALICE,
    ),
    "AKS with local accounts": Case({"config": config(f"{CERTIFICATE}, token: t")}, ALICE | bearer("t")),
    "old MicroK8s": Case(
        {"config": config("username: admin, password: pw")}, {"authorization": ["Basic YWRtaW46cHc="]}
    ),
    "EKS": Case(
        {
            "config": config(
                f"exec: {{apiVersion: {BETA}, command: aws, args: [--region, eu-west-1, eks, get-token], "
                "env: [{name: AWS_PROFILE, value: shop}]}"
            ),
            "../bin/aws": PRINTS_WORDS,
        },
        bearer("shop--region eu-west-1 eks get-token"),
    ),
    "GKE": Case(
        {
            "config": config(
                f"exec: {{apiVersion: {BETA}, command: gke-gcloud-auth-plugin, args: null, env: null, "
                "installHint: Install it, interactiveMode: IfAvailable, provideClusterInfo: true}",
                "certificate-authority: ../ca.crt, "
                "extensions: [{name: client.authentication.k8s.io/exec, extension: {audience: a}}]",
            ),
            "../bin/gke-gcloud-auth-plugin": plugin('{"token": "ya29"}', before=READS_CLUSTER),
        },
        bearer("ya29"),
    ),
    "a plugin with a certificate": Case(
        {
            "config": config(f"exec: {{apiVersion: {V1}, command: tsh, interactiveMode: Never}}"),
            "../bin/tsh": plugin(
                '{"token": "t", "clientCertificateData": <CERT_JSON>, "clientKeyData": <KEY_JSON>}', V1
            ),
        },
        ALICE | bearer("t"),
    ),
    "a relative plugin in the second file": Case(
        {
            "config": config("").replace("name: u,", "name: other,"),
            "users/config": config(f"exec: {{apiVersion: {BETA}, command: ./login}}"),
            "users/login": plugin('{"token": "$(basename "$PWD")"}'),
        },
        bearer("work"),
        ["config", "users/config"],
    ),
    "a token and a plugin": Case(
        {"config": config(f"token: t, exec: {{apiVersion: {BETA}, command: nil}}")}, bearer("t")
    ),
    "a token and its file": Case({"config": config("token: old, tokenFile: file"), "file": "new\n"}, bearer("new")),
    "blank fields": Case(
        {
            "config": config(
                'token: "", tokenFile: file, client-key-data: "", exec: null, as: ""',
                'certificate-authority-data: "", certificate-authority: ../ca.crt, proxy-url: ""',
            ),
            "file": "t",
        },
        bearer("t"),
    ),
    "no check of the server": Case({"config": config("token: t", "insecure-skip-tls-verify: true")}, bearer("t")),
    "empty, missing and later files": Case(
        {
            "empty": "",
            "remark": "# nothing\n",
            "cleared": 'apiVersion: v1\nkind: Config\nclusters: null\ncontexts: null\nusers: null\ncurrent-context: ""\n',
            "config": config("token: first"),
            "later": config("token: later").replace("shop", "later").replace(": u,", ": v,"),
            "last": config("token: last").replace("context: shop", "context: later"),
        },
        bearer("first"),
        ["empty", "missing", "remark", "cleared", "config", "later", "last"],
    ),
    "impersonation": Case(
        {
            "config": config(
                "token: t, as: jörg, as-uid: '7', as-groups: [a, b], as-user-extra: {acme.com/team: [x, z]}"
            )
        },
        bearer("t")
        | {"impersonate-user": ["jörg"], "impersonate-uid": ["7"], "impersonate-group": ["a", "b"]}
        | {"impersonate-extra-acme.com%2fteam": ["x", "z"]},
    ),
    "OIDC": Case({"config": oidc(f"id-token: {FRESH}")}, bearer(FRESH)),
    "OIDC, expired": Case(
        {"config": oidc(f"id-token: {EXPIRED}, refresh-token: once, client-secret: {SECRET}")}, bearer(FRESH)
    ),
    "OIDC, a public client without a token": Case({"config": oidc("refresh-token: once")}, bearer(FRESH)),
}


class Site:
    """An HTTPS server that is also an OIDC issuer, and the certificates for it.

    Its CA lacks the extension ``keyUsage``, like that of MicroK8s.
    """

    def __init__(self, directory):
        self.ca = Authority(directory)
        (directory / "ca.extensions").write_text("basicConstraints=critical,CA:TRUE")
        self.ca.renew()
        assert "Key Usage" not in openssl("x509", "-in", self.ca.cert, "-text", "-noout")
        self.alice = self.ca.leaf("alice", "alice.example")
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.tls.load_cert_chain(*self.ca.leaf("server", "127.0.0.1"))
        self.tls.load_verify_locations(self.ca.cert)
        self.tls.verify_mode = ssl.CERT_OPTIONAL
        self.server = None

    def write(self, directory, files):
        """Write files to ``kube`` in `directory`, with certificates and URL filled in. Returns ``kube``."""
        sources = {"CA": self.ca.cert, "CERT": self.alice[0], "KEY": self.alice[1]}
        values = {f"<{name}>": b64encode(file.read_bytes()).decode() for name, file in sources.items()}
        values |= {f"<{name}_JSON>": json.dumps(file.read_text()) for name, file in sources.items()}
        copies = {f"../{file.name}": file.read_text() for file in sources.values()}
        for name, text in (copies | files).items():
            for mark, value in (values | {"<URL>": self.server.url}).items():
                text = text.replace(mark, value)
            file = directory / "kube" / name
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_text(text)
            file.chmod(0o700 if text.startswith("#!") else 0o600)
        (directory / "work").mkdir(exist_ok=True)
        return directory / "kube"

    def identity(self):
        """Who sent the last request, in the form of `Case.identity`."""
        request, found = self.server.requests[-1], {}
        for name, value in request.headers.items():
            if name.lower().startswith(("authorization", "impersonate-")):
                found.setdefault(name.lower(), []).append(value.encode("latin-1").decode())
        return found | ({"certificate": [request.peer]} if request.peer else {})

    def answer(self, handler):
        if handler.path == "/.well-known/openid-configuration":
            reply = answer(200, {"token_endpoint": f"{self.server.url}/token"})
        elif handler.path == "/token":
            form = parse_qs(self.server.requests[-1].body.decode())
            confidential = handler.headers["Authorization"] == f"Basic {b64encode(f'shop:{SECRET}'.encode()).decode()}"
            valid = (confidential or form.get("client_id") == ["shop"]) and form["refresh_token"] == ["once"]
            tokens = {"access_token": "a", "token_type": "Bearer", "id_token": FRESH, "refresh_token": "next"}
            reply = answer(200, tokens) if valid else answer(400, {"error": "invalid_grant", "error_description": form})
        elif "rejected" in handler.headers.get("Authorization", ""):
            reply = answer(401, {"message": "Unauthorized"})
        else:
            reply = answer(200, {"items": []})
        reply(handler)


@contextmanager
def login_site(directory):
    site = Site(directory)
    with scripted_server(site.answer, tls=site.tls) as site.server:
        yield site
