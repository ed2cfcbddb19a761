"""The user's known_hosts and ssh configuration, read as OpenSSH's programs read them. Logins: test_host_keys_lab.py."""

import base64
import shutil
import subprocess

import paramiko
import pytest

from shardwright.adapters import ssh_config, ssh_login
from shardwright.adapters.host_certificate import read_certificate
from shardwright.adapters.known_hosts import line_for, read_entries, take_back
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
        entries = [entry for entry in read_entries([str(file)]) if not entry.marker and entry.matches(host.key_name)]
        assert [line_for("", entry.key).strip() for entry in entries] == found[-1], name
    assert found == [[KEYS[1]], [], [KEYS[2]], [], [KEYS[3]]]


@pytest.mark.skipif(not shutil.which("ssh-keygen"), reason="needs ssh-keygen")
@pytest.mark.parametrize("kind", ["ed25519", "ecdsa", "rsa"])
def test_a_certificate_with_a_damaged_byte_vouches_for_nothing(tmp_path, kind):
    key = tmp_path / "key"
    subprocess.run(["ssh-keygen", "-q", "-t", kind, "-N", "", "-f", key], check=True)
    subprocess.run(["ssh-keygen", "-q", "-s", key, "-h", "-I", "id", "-n", "cache-1", f"{key}.pub"], check=True)
    blob = base64.b64decode((tmp_path / "key-cert.pub").read_text().split()[1])
    whole = read_certificate(blob)
    assert whole.fault("cache-1", now=1) == ""
    for place in (*range(len(whole.signed_part)), len(blob) - 1):
        damaged = read_certificate(blob[:place] + bytes([blob[place] ^ 1]) + blob[place + 1 :])
        assert damaged is None or damaged.fault("cache-1", now=1), place


@pytest.mark.skipif(not shutil.which("ssh-keygen"), reason="needs ssh-keygen")
def test_a_certificate_without_principals_vouches_for_no_host(tmp_path):
    key = tmp_path / "key"
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key], check=True)
    subprocess.run(["ssh-keygen", "-q", "-s", key, "-h", "-I", "cache-1", f"{key}.pub"], check=True)
    blob = base64.b64decode((tmp_path / "key-cert.pub").read_text().split()[1])
    assert "no principals" in read_certificate(blob).fault("cache-1", now=1)


def test_only_the_appended_line_is_taken_back(tmp_path):
    line = f"cache-1 {KEYS[0]}\n"
    before = line.encode() + b"# caf\xe9\r\n"
    later = f"cache-2 {KEYS[1]}\n".encode()
    (tmp_path / "real").write_bytes(before + line.encode() + later)
    (tmp_path / "link").symlink_to("real")
    take_back(str(tmp_path / "link"), line)
    assert (tmp_path / "real").read_bytes() == before + later


@pytest.mark.parametrize("start", ["prod-", "other,", "@revoked ", "@revoked prod-"])
def test_the_end_of_a_line_about_other_names_is_not_taken_back(tmp_path, start):
    line = f"cache-1 {KEYS[0]}\n"
    file = tmp_path / "known_hosts"
    file.write_text(line + start + line)
    assert take_back(str(file), line)
    assert not take_back(str(file), line)
    assert file.read_text() == start + line


def test_a_job_with_its_own_home_and_configuration_uses_the_keys_there(tmp_path, monkeypatch):
    (tmp_path / ".ssh").mkdir()
    (tmp_path / ".ssh/config").write_text("User ann\n")
    monkeypatch.setenv("HOME", str(tmp_path))
    assert login("cache-1").known_hosts[0] == str(tmp_path / ".ssh/known_hosts")


def test_several_files_may_be_relative_or_have_blanks(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    files = ("first", "second", str(tmp_path / "with a blank"))
    for file in files:
        (tmp_path / file).touch()
    (tmp_path / "config").write_text('UserKnownHostsFile {} {} "{}"\n'.format(*files))
    assert login("cache-1", config="config").known_hosts == files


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
