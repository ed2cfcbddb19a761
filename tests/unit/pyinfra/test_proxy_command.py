"""pyinfra's own login through a `ProxyCommand` uses paramiko's pipes, which gevent makes non-blocking."""

import os
import subprocess
import sys

PROGRAM = """
from gevent import monkey

monkey.patch_all()

import paramiko
from shardwright.adapters.ssh import keep_alive

proxy = paramiko.ProxyCommand("dd of=received bs=1000")
transport = paramiko.Transport(proxy)
keep_alive(transport)
transport.packetizer.write_all(open("sent", "rb").read())
proxy.process.stdin.close()
proxy.process.wait()
proxy.close()
"""


def test_a_packet_larger_than_the_pipe_arrives_whole_and_an_ended_command_closes_quietly(tmp_path):
    sent = os.urandom(2**20)
    (tmp_path / "sent").write_bytes(sent)
    words = [sys.executable, "-c", PROGRAM]
    done = subprocess.run(words, cwd=tmp_path, capture_output=True, text=True, timeout=120, check=False)
    received = (tmp_path / "received").read_bytes()
    assert len(received) == len(sent), done.stderr
    assert received == sent
    assert done.returncode == 0, done.stderr
