"""The script that starts haproxy in a pod, with a real haproxy."""

from __future__ import annotations

import re
import socket
import subprocess
from base64 import b64decode
from contextlib import ExitStack
from pathlib import Path

import pytest
import yaml
from tests.kit.pods.pod_specs import SPEC, pods
from tests.kit.waiting import wait_for

HAPROXY = "/usr/sbin/haproxy"
MORE = f"""\
mode: sentinel
haproxy: {{image: 'haproxy:1', program: {HAPROXY}}}
users: {{metrics: {{role: exporter, password: {{env: OLD_PASSWORD}}}}}}
"""


def accepts(host: str, port: int) -> bool:
    try:
        socket.create_connection((host, port), 5).close()
    except ConnectionResetError:  # it rejects clients until it has checked the servers
        return True
    except OSError:
        return False
    return True


def test_haproxy_listens_on_ipv4_and_ipv6_with_a_limit(tmp_path_factory: pytest.TempPathFactory) -> None:
    if not Path(HAPROXY).exists():
        pytest.skip("no haproxy here")
    (secret,) = [one for one in pods(SPEC.replace("  res", "  namespace: a\n  res") + MORE) if "sidecars" in one.name]
    script = b64decode(yaml.safe_load(secret.text)["data"]["haproxy.conf"]).decode()
    directory = tmp_path_factory.mktemp("h")
    with ExitStack() as stack:
        try:
            servers = stack.enter_context(socket.create_server(("::1", 0), family=socket.AF_INET6))
        except OSError:
            pytest.skip("no IPv6 here")
        own = stack.enter_context(socket.socket(socket.AF_INET6))  # holds the port, but does not listen
        own.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        own.bind(("::", 0))
        port = own.getsockname()[1]
        script = re.sub(r"cache-server-\d\.a\.svc:\d+", f"[::1]:{servers.getsockname()[1]}", script)
        (directory / "start").write_text(
            script.replace("/run/shardwright", str(directory)).replace(":16379", f":{port}")
        )
        proxy = stack.enter_context(subprocess.Popen(["sh", directory / "start"]))
        stack.callback(proxy.kill)
        wait_for(lambda: proxy.poll() is not None or accepts("::1", port))
        assert (accepts("::1", port), accepts("127.0.0.1", port)) == (True, True)
    limits = re.findall(r"^ +maxconn (\d+)$", (directory / "haproxy.cfg").read_text(), re.MULTILINE)
    assert limits == ["10100", "10000"]  # of the process, and of its clients
