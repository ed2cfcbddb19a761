"""The user's known_hosts and ssh configuration, read as OpenSSH's programs read them. Logins: test_login_lab.py."""

import shutil
import subprocess

import paramiko
import pytest

from shardwright.adapters import ssh_config, ssh_login
from shardwright.spec.model import Ssh
from shardwright.spec.values.jump_host import hops

KEYS = [f"{key.get_name()} {key.get_base64()}" for key in (paramiko.ECDSAKey.generate() for _ in range(4))]
KNOWN_HOSTS = f"""\
# a comment
@cert-authority * {KEYS[0]}
damaged {KEYS[0]}[10.0.0.1]:2222 ssh-ed25519 AAAA
*.example.com,!old.example.com {KEYS[1]} a comment
cache-?,10.0.0.1 {KEYS[2]}
[10.0.0.1]:2222 {KEYS[3]}"""


def login(name, **fields):
    return ssh_config.resolve(name, Ssh(**fields), ssh_login.parsed_config)


@pytest.mark.skipif(not shutil.which("ssh-keygen"), reason="needs ssh-keygen")
@pytest.mark.parametrize("hashed", [False, True])
def test_the_keys_of_a_host_are_those_that_ssh_keygen_finds(tmp_path, hashed):
    file = tmp_path / "known_hosts"
    file.write_text(KNOWN_HOSTS.replace("damaged", "#") if hashed else KNOWN_HOSTS)
    if hashed:
        subprocess.run(["ssh-keygen", "-H", "-f", file], capture_output=True, check=True)
        assert "|1|" in file.read_text()
    found = []
    for name, port in [
        *((n, 22) for n in ("a.example.com", "old.example.com", "cache-1", "cache-10")),
        ("10.0.0.1", 2222),
    ]:
        host = login(name, port=port, known_hosts=str(file), config="/dev/null")
        words = ["ssh-keygen", "-F", host.key_name, "-f", file]
        lines = subprocess.run(words, capture_output=True, text=True, check=False).stdout.splitlines()
        found.append([" ".join(line.split()[1:3]) for line in lines if line[0] not in "#@"])
        assert (ssh_config.host_keys(host) or []) == found[-1], name
    assert found == [[KEYS[1]], [], [KEYS[2]], [], [KEYS[3]]]


def test_without_the_ssh_program_the_configuration_still_counts(tmp_path, monkeypatch):
    (tmp_path / "more").write_text("Host prod-1\n HostName 10.0.0.1\n Port 7022\n User ann\n ProxyJump none\n")
    (tmp_path / "config").write_text(f"Include {tmp_path}/more\nHost *\n ProxyJump gate\n")
    monkeypatch.setenv("PATH", str(tmp_path))
    host, other = (login(name, config=str(tmp_path / "config")) for name in ("prod-1", "other"))
    assert (host.hostname, host.port, host.user, host.proxy_jump) == ("10.0.0.1", 7022, "ann", "")
    assert (other.hostname, other.port, other.user, other.proxy_jump) == ("other", 22, None, "gate")


def test_jump_hosts_are_written_as_for_ssh():
    route = hops("gate,ann@10.0.0.1:7022,[fd00::1]:23,fd00::2", Ssh("deploy"))
    assert [(ssh.user, name, ssh.port) for name, ssh in route] == [
        ("deploy", "gate", None),
        ("ann", "10.0.0.1", 7022),
        ("deploy", "fd00::1", 23),
        ("deploy", "fd00::2", None),
    ]
    for text in ("-oProxyCommand=id", "a b", "gate:70000", "gate:", "a,", "-l@gate", "gate;id"):
        with pytest.raises(ValueError, match="is not"):
            hops(text, Ssh())
