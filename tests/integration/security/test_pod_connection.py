"""How the scripts in a pod reach a server with TLS: through the engine's client, which sends one command at a time."""

import os
import subprocess

import pytest
from tests.kit.loopback.encrypted import CLI, speaks_tls
from tests.kit.loopback.servers import bundled_binary
from tests.kit.ports import block
from tests.kit.projects.certificates import Authority
from tests.kit.projects.environments import ROOT
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.engine, pytest.mark.independent]
SCRIPT = '. ./connect_client.sh; . ./talk.sh; talk "$@"'
ANSWERED, SILENT = 0, 2


@pytest.fixture
def talk(tmp_path):
    ca = Authority(tmp_path)
    cert, key = ca.leaf("tls", "127.0.0.1")
    settings = ["--port", "0", "--bind", "127.0.0.1", "--requirepass", "word", "--tls-auth-clients", "no"]
    settings += ["--tls-cert-file", cert, "--tls-key-file", key]
    variables = os.environ | {"client": CLI, "certificates": tmp_path, "secret": "word", "newline": "\n"}
    variables["kept_certificates"] = tmp_path / "kept"

    def exit_code(*commands, patience):
        words = ["sh", "-c", SCRIPT, "sh", "127.0.0.1", str(port), *commands]
        environ = variables | {"patience": str(patience)}
        return subprocess.run(words, cwd=ROOT / "templates/sh", env=environ, timeout=120, check=False).returncode

    with block() as (port, *_):
        server = subprocess.Popen([bundled_binary(), *settings, "--tls-port", str(port)], cwd=tmp_path)
        try:
            wait_for(lambda: speaks_tls(port, ca), "the server listens")
            yield exit_code
        finally:
            server.kill()
            server.wait(30)


def test_an_answer_is_whole_after_the_last_command(talk):
    assert talk("CONFIG SET hz 11", patience=60) == ANSWERED


@pytest.mark.parametrize("answered", [(), ("CONFIG SET hz 11",)], ids=["login", "setting"])
def test_the_ok_of_an_earlier_command_is_no_whole_answer(talk, answered):
    assert talk(*answered, "BLPOP nothing 0", patience=2) == SILENT
