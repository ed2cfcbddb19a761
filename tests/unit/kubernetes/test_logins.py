"""Logins as kubectl does them, or refusals that name the field and no secret. kubectl judges `CASES` in the lab."""

import os
import pty
import ssl
import subprocess
import sys
import tempfile
import time
from contextlib import closing, suppress
from functools import partial
from pathlib import Path

import pytest
import yaml
from tests.kit.fake_cluster.clock import VirtualClock
from tests.kit.kubernetes.kubeconfigs import (
    BETA,
    CASES,
    EXPIRED,
    FRESH,
    SECRET,
    bearer,
    config,
    jwt,
    login_site,
    oidc,
    plugin,
)
from tests.kit.projects.certificates import Authority, openssl

from shardwright.errors import ShardwrightError
from shardwright.platforms.kubernetes.control.client import credential_plugin, kubeconfig_loader
from shardwright.platforms.kubernetes.control.client.api import Api
from shardwright.platforms.kubernetes.control.client.kubeconfig import login
from shardwright.platforms.kubernetes.control.client.port_forward import PodStreams

KUBELOGIN = f"exec: {{apiVersion: {BETA}, command: ./login, args: [--client-secret, {SECRET}, --password={SECRET}2]}}"
ASKS = """\
from shardwright.platforms.kubernetes.control.client.kubeconfig import login
print(*(login("", "").authorization.reveal() for _ in range(2)), sep=",")
"""


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    with login_site(tmp_path_factory.mktemp("logins")) as made:
        yield made


@pytest.fixture
def write(site, tmp_path, monkeypatch):
    """Writes files, and makes them this process's kubeconfig."""
    monkeypatch.setattr(credential_plugin, "_known", {})
    monkeypatch.setattr(kubeconfig_loader, "ACCOUNT", tmp_path / "kube/account")
    monkeypatch.setenv("PATH", f"{tmp_path / 'bin'}:{os.environ['PATH']}")
    monkeypatch.delenv("AWS_PROFILE", raising=False)

    def write_files(files, paths=("config",)):
        directory = site.write(tmp_path, files)
        monkeypatch.setenv("KUBECONFIG", ":".join(str(directory / path) for path in paths))
        monkeypatch.chdir(tmp_path / "work")
        return directory

    return write_files


def connected():
    return closing(Api(partial(login, "", ""), "", VirtualClock()))


def refusal():
    with pytest.raises(ShardwrightError) as raised, connected() as api:
        api.objects("Pod")
    return raised.value


@pytest.mark.parametrize("name", CASES)
def test_requests_and_streams_have_the_identity_that_kubectl_has(name, site, write, tmp_path, monkeypatch):
    write(CASES[name].files, CASES[name].paths)
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path / "work"))
    for _ in range(2):  # the package remembers its temporary files
        with connected() as api:
            assert list((tmp_path / "work").iterdir()) == []
            assert (api.objects("Pod"), api.namespace, site.identity()) == ([], "pods", CASES[name].identity)
            with pytest.raises(ConnectionError, match="HTTP 200"):
                PodStreams(api).output("one", ["true"], 60)
            assert site.identity() == CASES[name].identity


def test_a_ca_without_key_usage_is_trusted_though_python_is_strict_from_3_13_on(site, write, monkeypatch):
    def strict(**options):
        tls = usual(**options)
        tls.verify_flags |= ssl.VERIFY_X509_STRICT
        return tls

    usual = ssl.create_default_context
    monkeypatch.setattr(ssl, "create_default_context", strict)
    with pytest.raises(AssertionError, match="key usage"):
        openssl("verify", "-x509_strict", "-CAfile", site.ca.cert, site.alice[0])
    write({"config": config("token: t")})
    with connected() as api:
        assert api.objects("Pod") == []


def script(text):
    return {"config": config(KUBELOGIN), "login": f"#!/bin/sh\n{text}\n"}


def only(text):
    return {"config": text}


TOKEN = config(f"token: {SECRET}")
INVALID, LOGIN = "kubeconfig-invalid", "kubernetes-login"
REFUSED = [
    (only(""), "kubeconfig-missing", "config (it is empty)"),
    (only(f"users:\n- token: *{SECRET}\n"), INVALID, "line 2 is not YAML"),
    (only(f"- {SECRET}\n"), INVALID, "it is no kubeconfig"),
    (only(TOKEN.replace("name: u, ", "")), INVALID, "user: u"),
    (only(TOKEN.replace("cluster: c, ", "")), INVALID, "needs cluster"),
    (only(TOKEN.replace("current-context: shop", "")), INVALID, "no current-context; it has: shop"),
    (only(TOKEN.replace("user: u,", "user: v,")), INVALID, "user: v"),
    (only(TOKEN.replace("cluster: c,", "cluster: d,")), INVALID, "needs d, which is missing"),
    (only(TOKEN.replace("<URL>", "127.0.0.1:x")), INVALID, "server"),
    (only(config(f"token: [{SECRET}]")), INVALID, "token must be text"),
    (only(config(f'token: "{SECRET}\\nx"')), INVALID, "token of user u"),
    (only(config("token: t", 'insecure-skip-tls-verify: "false"')), INVALID, "insecure-skip-tls-verify must be"),
    (only(config("token: t, as-groups: [a]")), INVALID, "need as"),
    (only(config('token: t, as: "a\\nb"')), INVALID, "as, as-uid"),
    (only(config("token: t", f'proxy-url: "http://u:{SECRET}/@127.0.0.1"')), "kubernetes-proxy", "proxy-url"),
    (only(config("token: t", f'proxy-url: "socks5://u:{SECRET}@127.0.0.1"')), "kubernetes-proxy", "socks5"),
    (only(config("token: t", "certificate-authority: none")), LOGIN, "kube/none"),
    (only(config("token: t", "certificate-authority-data: eHl6")), LOGIN, "certificate-authority can't be read"),
    (only(config("client-certificate-data: <CERT>")), LOGIN, "needs client-key"),
    (only(config("client-certificate-data: <CERT>, client-key: <KEY>")), LOGIN, "not the path of a file"),
    (only(config("client-certificate-data: <CERT>, client-key-data: <CA>")), LOGIN, "client-key can't be read"),
    (only(config("tokenFile: none")), LOGIN, "tokenFile"),
    ({"config": config("tokenFile: file"), "file": "\n"}, LOGIN, "tokenFile gives no credentials"),
    (only(config(f"token: rejected-{SECRET}")), LOGIN, "(token of user u)"),
    (
        only(config(f"auth-provider: {{name: gcp, config: {{access-token: {SECRET}}}}}")),
        LOGIN,
        "gke-gcloud-auth-plugin",
    ),
    (only(oidc(f"id-token: {SECRET}")), LOGIN, "id-token is not a JWT"),
    (only(oidc(f"client-secret: {SECRET}")), LOGIN, "no valid id-token"),
    (only(oidc(f"id-token: {EXPIRED}")), LOGIN, "and no refresh-token"),
    (only(oidc(f"id-token: {EXPIRED}, refresh-token: {SECRET}")), LOGIN, "refresh-token with HTTP 400, invalid_grant"),
    (
        only(oidc("refresh-token: once").replace("idp-certificate-authority-data", "x")),
        LOGIN,
        "CERTIFICATE_VERIFY_FAILED",
    ),
    (only(config(KUBELOGIN.replace("args:", "installHint: brew it, args:"))), LOGIN, "hint: brew it"),
    (only(config(KUBELOGIN.replace("args:", "interactiveMode: Always, args:"))), LOGIN, "interactiveMode is Always"),
    (script('echo "wrong: $*" >&2; exit 2'), LOGIN, "ended with 2 and said: wrong: --client-secret *** --password=***"),
    (script("echo 'Code: ' >&2; read code"), LOGIN, "ended with 1 and said: Code:"),
    (script(f"echo {SECRET}"), LOGIN, "no valid ExecCredential"),
    (script("exec yes"), LOGIN, "printed more than"),
    ({"config": config(KUBELOGIN), "login": plugin("{}")}, LOGIN, "neither a token"),
]


@pytest.mark.parametrize(("files", "code", "words"), REFUSED, ids=[words for *_, words in REFUSED])
def test_a_refusal_names_the_field_and_no_secret(files, code, words, site, write, capfd, caplog):
    write(files)
    del site.server.requests[:]
    error = refusal()
    assert (error.code, words in str(error)) == (code, True), error
    shown = f"{error} {error.__cause__} {capfd.readouterr()} {caplog.text}"
    assert (SECRET in shown, "LS0tLS1CRUdJ" in shown) == (False, False), shown
    assert [r.path for r in site.server.requests if "/pods" in r.path and not r.headers["Authorization"]] == []


def test_a_server_with_a_certificate_of_another_ca_gets_no_token(site, write, tmp_path):
    write(only(config("token: t", f"certificate-authority: {Authority(tmp_path, 'other').cert}")))
    del site.server.requests[:]
    assert ("CERTIFICATE_VERIFY_FAILED" in refusal().message, site.server.requests) == (True, [])


def test_a_plugin_that_waits_for_a_person_shows_its_question_and_is_ended(write, monkeypatch, capfd):
    """It goes on only when its question is on the screen, and the clock runs out only then."""
    write(script('echo $$ >pid; echo "Enter ABCD for $2" >&2; exec sleep 600'))
    shown, real = [], credential_plugin.time

    class Time:
        @staticmethod
        def monotonic():
            shown.append(capfd.readouterr().err)
            return real.monotonic() + (60 if "ABCD" in "".join(shown) else 0)

    monkeypatch.setattr(credential_plugin, "time", Time)
    error = refusal()
    assert "did not end in 60 s and said: Enter ABCD for ***" in error.message
    assert ("".join(shown), SECRET in str(error)) == ("Enter ABCD for ***\n", False)
    assert not Path(f"/proc/{Path('pid').read_text().strip()}").exists()


def test_a_plugin_asks_on_the_terminal_once(write):
    asking = """echo "$KUBERNETES_EXEC_INFO" | grep -q '"interactive": true' && printf 'Code: ' >&2 && read code"""
    write({"config": config(KUBELOGIN), "login": plugin('{"token": "$code"}', before=asking)})
    ours, theirs = pty.openpty()
    with subprocess.Popen([sys.executable, "-c", ASKS], stdin=theirs, stderr=theirs, stdout=subprocess.PIPE) as process:
        os.close(theirs)
        try:
            assert os.read(ours, 100) == b"Code: "
            os.write(ours, b"1234\n")
            assert process.communicate(timeout=100)[0] == b"Bearer 1234,Bearer 1234\n"
        finally:
            process.kill()
            os.close(ours)


def test_no_spinner_overwrites_the_question_of_a_plugin(write):
    """Both spinners would be drawn many times while the plugin sleeps."""
    write(
        {
            "config": config(KUBELOGIN),
            "login": plugin('{"token": "t"}', before="printf '<Code:' >&2; sleep 0.5; printf '>' >&2"),
        }
    )
    program = """
import pyinfra_cli, sys, gevent, gevent.event, pyinfra.progress
from shardwright.frontends.pyinfra import internals
from shardwright.platforms.kubernetes.control.client import credential_plugin, kubeconfig
from shardwright.report.terminal import progress_to
internals.SPINNER_PATIENCE, progress = 0.05, progress_to(sys.stderr)
internals.calm_spinner(credential_plugin.running.is_set)
gevent.spawn(lambda: (credential_plugin.running.wait(), pyinfra.progress._print_spinner(gevent.event.Event(), [])))
kubeconfig.login("", "")
"""
    ours, theirs = pty.openpty()
    with open(ours, "rb", buffering=0) as screen:
        terminal = {"stdin": theirs, "stdout": theirs, "stderr": theirs, "env": {**os.environ, "TERM": "xterm"}}
        subprocess.run([sys.executable, "-c", program], **terminal, check=True, timeout=200)
        os.close(theirs)
        shown = b""
        with suppress(OSError):  # the end of a terminal
            while piece := screen.read(4_096):
                shown += piece
    assert shown.startswith(b"<Code:>")


def test_a_browser_that_the_plugin_leaves_open_is_not_waited_for(site, write):
    write({"config": config(KUBELOGIN), "login": plugin('{"token": "t"}', before="sleep 900 & echo $! >pid")})
    try:
        with connected() as api:
            assert (api.objects("Pod"), site.identity()) == ([], bearer("t"))
    finally:
        with suppress(OSError):
            os.kill(int(Path("pid").read_text()), 9)


def test_a_plugin_runs_again_when_its_token_has_expired_or_is_rejected(site, write):
    status = '{"token": "$1", "expirationTimestamp": "$2-01-01T00:00:00Z"}'
    next_line = "set -- $(head -n 1 tokens); sed -i 1d tokens"
    write({"config": config(KUBELOGIN), "login": plugin(status, before=next_line)})
    Path("tokens").write_text("expired 2001\nrejected 2099\ngood 2099\nunused 2099\n")
    del site.server.requests[:]
    for _ in range(2):
        with connected() as api:
            api.objects("Pod")
    assert [r.headers["Authorization"] for r in site.server.requests] == [
        "Bearer rejected",
        "Bearer good",
        "Bearer good",
    ]


def test_a_new_login_keeps_to_the_context_and_the_server_of_the_run(site, write):
    write(only(config("token: rejected")))
    with connected() as api, connected() as second:
        elsewhere = config("token: other").replace("shop", "other").replace(": u,", ": v,")
        write({"config": config("token: new"), "first": elsewhere}, ["first", "config"])
        assert (api.objects("Pod"), site.identity()) == ([], bearer("new"))
        write(only(config("token: new").replace("<URL>", "<URL>/other")))
        with pytest.raises(ShardwrightError, match="context shop has changed during this run"):
            second.objects("Pod")


def test_new_oidc_tokens_are_saved_for_kubectl_and_nothing_else_changes(write):
    directory = write(CASES["OIDC, expired"].files)
    wanted = yaml.safe_load((directory / "config").read_text())
    wanted["users"][0]["user"]["auth-provider"]["config"] |= {"id-token": FRESH, "refresh-token": "next"}
    login("", "")
    assert yaml.safe_load((directory / "config").read_text()) == wanted
    assert (directory / "config").stat().st_mode & 0o777 == 0o600


def test_an_oidc_token_is_used_until_it_expires(write):
    token = jwt("soon", time.time() + 290)
    write(only(oidc(f"id-token: {token}, refresh-token: spent")))
    assert login("", "").authorization.reveal() == f"Bearer {token}"


def test_a_pod_uses_its_service_account_and_reads_a_rotated_token(site, write, monkeypatch):
    account = {"account/token": "first\n", "account/namespace": "own", "account/ca.crt": site.ca.cert.read_text()}
    directory = write({**account, "config": ""})
    monkeypatch.setattr(kubeconfig_loader, "TOKEN_FILE_SECONDS", 0)
    monkeypatch.delenv("KUBERNETES_SERVICE_HOST", raising=False)
    assert "KUBERNETES_SERVICE_HOST" in refusal().hint
    monkeypatch.setenv("KUBERNETES_SERVICE_HOST", "127.0.0.1")
    monkeypatch.setenv("KUBERNETES_SERVICE_PORT", site.server.url.rpartition(":")[2])
    with connected() as api:
        assert (api.objects("Pod"), api.namespace, site.identity()) == ([], "own", bearer("first"))
        (directory / "account/token").write_text("second")
        assert (api.objects("Pod"), site.identity()) == ([], bearer("second"))
        (directory / "account/token").unlink()
        assert (api.objects("Pod"), site.identity()) == ([], bearer("second"))


def test_a_login_works_under_pyinfras_gevent_and_only_a_login_imports_the_package(site, write):
    write(CASES["a plugin with a certificate"].files)
    program = """
import pyinfra_cli, sys
from functools import partial
import shardwright.app.run, shardwright.app.kubernetes.site, shardwright.app.adopt.pods
from shardwright.adapters.clock import RealClock
from shardwright.platforms.kubernetes.control.client import api, kubeconfig
assert sys.modules["gevent.monkey"].is_module_patched("ssl") and "kubernetes" not in sys.modules
client = api.Api(partial(kubeconfig.login, "", ""), "", RealClock())
print(client.run_parallel(client.objects, ["Pod", "Secret"]), list(client.watch("Pod", "", "", 1)))
client.close()
"""
    done = subprocess.run([sys.executable, "-c", program], stdin=subprocess.DEVNULL, capture_output=True, timeout=200)
    assert (done.stdout, done.stderr) == (b"[[], []] []\n", b"")
    assert site.identity() == CASES["a plugin with a certificate"].identity
