"""The liveness probe of pods, with a real server and without Kubernetes."""

import os
import signal
import socket
import subprocess
from contextlib import contextmanager

import pytest
import redis
import yaml
from tests.kit import ports
from tests.kit.engines.releases import newest_valkey
from tests.kit.loopback.servers import bundled_binary
from tests.kit.pods.pod_specs import SPEC, pods
from tests.kit.projects.certificates import Authority
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.engine, pytest.mark.independent, newest_valkey]


@contextmanager
def probed_server(binary, directory, mode, *, tls=False):
    """Gives the process, its port, and a function that returns the cause and whether the probe passes."""
    spec = SPEC.replace("kubernetes:\n", f"mode: {mode}\n{'tls: true' * tls}\nkubernetes:\n  namespace: default\n")
    config = next(yaml.safe_load(manifest.text) for manifest in pods(spec) if manifest.kind == "ConfigMap")
    functions, verbs = config["data"]["pod.sh"].split("\ncase ${1-} in")
    with ports.block() as free:
        port, log = free[0], directory / "log"
        options = f"--port {port}"
        if tls:
            for file, name in zip(Authority(directory).leaf("pod", "127.0.0.1"), ("tls.crt", "tls.key"), strict=True):
                file.rename(directory / name)
            options = f"--port 0 --tls-port {port} --tls-cert-file tls.crt --tls-key-file tls.key --tls-auth-clients no"
        options += " --bind 127.0.0.1 --enable-debug-command yes --logfile log"
        with subprocess.Popen([binary, *options.split()], cwd=directory) as server:
            client = binary.with_name(binary.name.replace("-server", "-cli"))
            client = client if client.exists() else bundled_binary().with_name("valkey-cli")
            own = f"port={port} address=127.0.0.1 processes=/proc/{server.pid} certificates=. client={client}"
            script = ["sh", "-c", f"{functions}\n{own}\ncase $0 in{verbs}"]
            env = {"PATH": os.environ["PATH"], "HOSTNAME": "pod"}

            def verdict():
                cause, probe = (
                    subprocess.run([*script, verb], env=env, cwd=directory, capture_output=True, text=True, timeout=60)
                    for verb in ("cause", "live")
                )
                assert cause.stderr + probe.stderr == ""
                return cause.stdout.strip(), probe.returncode == 0

            try:
                wait_for(lambda: log.exists() and "Ready to accept" in log.read_text())
                yield server, port, verdict
            finally:
                server.kill()


@pytest.mark.parametrize("mode", ["cluster", "sentinel", "standalone"])
@pytest.mark.parametrize("tls", [False, True])
def test_a_server_at_maxclients_passes_and_one_that_has_ended_fails(binary, tmp_path, mode, tls):
    with probed_server(binary, tmp_path, mode, tls=tls) as (server, port, verdict):
        assert verdict() == ("none", True)
        with redis.Redis("127.0.0.1", port, ssl=tls, ssl_cert_reqs="none") as client:
            client.config_set("maxclients", 1)
            assert verdict() == ("full", True)
        server.kill()
        server.wait()
        assert verdict() == ("absent", False)


def test_a_server_that_works_passes_until_it_is_stopped(binary, tmp_path):
    with probed_server(binary, tmp_path, "cluster") as (server, port, verdict):
        with socket.create_connection(("127.0.0.1", port)) as client:
            client.sendall(b"CONFIG SET busy-reply-threshold 600000\r\nEVAL 'while 1 do end' 0\r\n")
            wait_for(lambda: verdict() == ("busy", True))
        server.send_signal(signal.SIGSTOP)
        assert verdict() == ("stopped", False)


def test_a_server_that_never_wakes_up_fails(binary, tmp_path):
    with (
        probed_server(binary, tmp_path, "cluster") as (_, port, verdict),
        socket.create_connection(("127.0.0.1", port)) as client,
    ):
        client.sendall(b"DEBUG SLEEP 600\r\n")
        wait_for(lambda: verdict() == ("stuck", False))
