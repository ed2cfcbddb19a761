"""Keys and certificates in ansible-vault reach the servers, and no file of the control machine."""

import json
import re
import subprocess

import pytest
from tests.kit.imports.importing import old_server
from tests.kit.loopback.servers import bundled_binary
from tests.kit.ports import block
from tests.kit.projects.ansible_project import Project, role
from tests.kit.projects.ansible_runs import BIN
from tests.kit.projects.certificates import Authority, served_certificate
from tests.kit.projects.local_cluster import claimed

pytestmark = [pytest.mark.engine, pytest.mark.timeout(1500)]
long = pytest.mark.long
DEPLOY = {"tasks": [role("deploy")]}
VAULT = ("--vault-password-file", "vault-password")


@pytest.fixture
def local(tmp_path):
    with claimed(tmp_path / "project") as made:
        (made.directory / "vault-password").write_text("of the vault\n")
        (made.directory / "tmp").mkdir()
        yield made


@pytest.fixture
def authority(tmp_path):
    """Outside the project, so that a plain key in there is one that a run has written."""
    return Authority(tmp_path)


def encrypt(project, files):
    """Write these texts by path, and leave them as a checkout has them: encrypted, and readable by all."""
    for name, text in files.items():
        (project.directory / name).parent.mkdir(parents=True, exist_ok=True)
        (project.directory / name).write_text(text)
    assert (done := project.run("ansible-vault", "encrypt", *VAULT, *files)).code == 0, done
    for name in files:
        (project.directory / name).chmod(0o644)


def play(project, *arguments):
    return project.play(*arguments, *VAULT, TMPDIR=str(project.directory / "tmp"))


def plain_keys(project):
    """The files of the project, of TMPDIR and of Ansible's home that have a key. The hosts' files are in `base`."""
    files = [path for path in project.directory.rglob("*") if path.is_file() and project.local.base not in path.parents]
    return sorted(path.name for path in files if b"PRIVATE KEY" in path.read_bytes())


def second_line(path):
    return path.read_text().splitlines()[1]


@pytest.mark.covers("`verify` by Ansible")
def test_encrypted_files_are_deployed_and_verified(local, authority):
    project = Project(local, BIN)
    cert, key = authority.leaf("h1", "127.0.0.1")
    encrypt(project, {f"certs/{path.name}": path.read_text() for path in (authority.cert, cert, key)})
    project.spec["tls"] = {"ca": "certs/ca.crt", "cert": "certs/{host}.crt", "key": "certs/{host}.key"}
    is_proved = {"assert": {"that": ["verify_result.verdict == 'proved'", "verify_result is not changed"]}}
    done = play(project, {"tasks": [role("deploy"), role("verify"), is_proved]}, "-vvv", "--diff")
    assert done.code == 0, done
    assert served_certificate(local.ports[0], authority.cert) == cert.read_text()
    assert plain_keys(project) == []
    assert second_line(key) not in done.out + done.err


def with_texts(project, authority):
    """Give each host a certificate and key in its encrypted host_vars. Returns their files, by host."""
    leaves = {name: authority.leaf(name, its["shardwright_address"]) for name, its in project.hosts.items()}
    texts = {name: {"cert": cert.read_text(), "key": key.read_text()} for name, (cert, key) in leaves.items()}
    encrypt(project, {f"host_vars/{name}.yml": json.dumps(its) for name, its in texts.items()})
    project.variables["ca"] = authority.cert.read_text()
    project.spec["tls"] = {"ca": "{{ ca }}", "cert": "{{ cert }}", "key": "{{ key }}"}
    return leaves


@long
def test_the_text_of_variables_is_deployed_in_parts_and_is_in_no_backup(local, authority):
    project = Project(local, BIN)
    cert, key = with_texts(project, authority)["h1"]
    backup = role("backup", vars={"shardwright_to": "backups"})
    has_no_path = {"assert": {"that": ["deploy_result.connect.tls", "'ca' not in deploy_result.connect"]}}
    done = play(
        project,
        {"hosts": "cache", "tasks": [role("host"), role("cluster"), role("deploy"), has_no_path, backup]},
        "-vvv",
    )
    assert done.code == 0, done
    assert served_certificate(local.ports[0], authority.cert) == cert.read_text()
    assert second_line(key) not in done.out + done.err
    assert plain_keys(project) == []


@long
def test_each_host_has_the_text_of_its_own_variables_also_outside_a_limit(local, authority):
    project = Project(local, BIN, hosts=3)
    with_texts(project, authority)
    (local.directory / "host_vars/h3.yml").write_bytes((local.directory / "host_vars/h2.yml").read_bytes())
    done = play(project, DEPLOY, "--check", "--limit", "h1")
    assert re.findall(r"the text in the spec \(host (\w+)\)", done.out) == ["h3"], done


@long
@pytest.mark.parametrize("form", ["file", "variable"])
def test_a_fresh_clone_deploys_with_the_key_of_our_ca_in_the_vault(local, form):
    project = Project(local, BIN)
    project.spec["tls"] = True
    assert (done := play(project, DEPLOY)).code == 0, done
    directory = local.directory / f"tls-{local.name}"
    before, key = served_certificate(local.ports[0], directory / "ca.crt"), (directory / "ca.key").read_text()
    for path in directory.iterdir():
        if path.name != "ca.crt":
            path.unlink()
    if form == "file":
        encrypt(project, {f"{directory.name}/ca.key": key})
    else:
        encrypt(project, {"group_vars/cache.yml": json.dumps({"ca_key": key})})
        project.spec["tls"] = {"ca_key": "{{ ca_key }}"}
    assert (done := play(project, DEPLOY)).changed_nothing, done
    assert served_certificate(local.ports[0], directory / "ca.crt") == before

    project.hosts["h1"]["shardwright_hostname"] = "cache.example.com"
    assert (done := play(project, DEPLOY)).code == 0, done
    assert served_certificate(local.ports[0], directory / "ca.crt", name="cache.example.com") != before
    assert plain_keys(project) == []


@long
def test_without_the_vaults_password_the_error_names_the_key(local, authority):
    project = Project(local, BIN)
    cert, key = authority.leaf("h1", "127.0.0.1")
    encrypt(project, {"h1.key": key.read_text()})
    project.spec["tls"] = {"ca": str(authority.cert), "cert": str(cert), "key": "h1.key"}
    done = project.play(DEPLOY)
    assert "tls.key [tls-file]" in done.out, done
    assert "h1.key is encrypted with ansible-vault" in done.out
    assert not local.base.exists()
    done = project.run("shardwright", "plan", "--inventory", "hosts.yml", *VAULT)
    assert "the deploy starts 1 server" in done.out, done
    assert plain_keys(project) == []


@long
def test_the_role_verify_fails_if_a_server_is_down(local):
    project = Project(local, BIN)
    assert (done := project.play(DEPLOY)).code == 0, done
    assert (done := project.play({"tasks": [role("verify")]}, "--check")).changed_nothing, done
    assert "proved" in done.out
    local.end()
    done = project.play({"tasks": [role("verify")]})
    assert done.hosts_with("failed") == ["h1"], done
    assert local.servers() == []


def output_of(*words):
    return subprocess.run(words, capture_output=True, text=True, timeout=60, check=True).stdout


@long
def test_the_keys_of_backups_are_files_of_the_vault(local, tmp_path):
    project, identity, signing = Project(local, BIN), tmp_path / "identity", tmp_path / "signing"
    output_of("age-keygen", "-o", identity)
    output_of("ssh-keygen", "-t", "ed25519", "-N", "", "-f", signing)
    (local.directory / "recipients").write_text(output_of("age-keygen", "-y", identity))
    (local.directory / "signers").write_text(f"backup {signing.with_suffix('.pub').read_text()}")
    encrypt(project, {"identity": identity.read_text(), "signing": signing.read_text()})
    assert (done := play(project, DEPLOY)).code == 0, done
    project.server().set("key", "value")
    to_backups = {
        "shardwright_to": "backups",
        "shardwright_recipients": "recipients",
        "shardwright_signing_key": "signing",
    }
    assert (done := play(project, {"tasks": [role("backup", vars=to_backups)]})).code == 0, done
    (folder,) = (manifest.parent for manifest in local.directory.glob("backups/*/manifest.json"))
    keys = ("--identity", "identity", "--signers", "signers")

    done = project.run("shardwright", "backup", "check", str(folder), *keys)
    assert "identity is encrypted with ansible-vault, and this run can't decrypt it" in done.err, done
    done = project.run("shardwright", "backup", "check", str(folder), *keys, "--inventory", "hosts.yml", *VAULT)
    assert "good: 1 shard, 1 key" in done.out, done

    project.server().delete("key")
    from_backups = {"shardwright_from_backup": "backups", "shardwright_identity": "identity", "shardwright_keys": "k*"}
    assert (done := play(project, {"tasks": [role("restore", vars=from_backups)]})).code == 0, done
    assert project.server().get("key") == "value"
    assert plain_keys(project) == []
    assert [path for path in local.directory.rglob("*") if path.is_file() and b"AGE-SECRET" in path.read_bytes()] == []


@long
def test_the_key_and_the_password_for_the_source_of_an_import_are_files_of_the_vault(local, tmp_path, authority):
    project = Project(local, BIN)
    (cert, key), (client_cert, client_key) = (
        authority.leaf("server", "127.0.0.1"),
        authority.leaf("client", "127.0.0.1"),
    )
    files = {"ca": authority.cert.read_text(), "cert": client_cert.read_text(), "key": client_key.read_text()}
    files["password_file"] = "of the source\n"
    encrypt(project, files)
    tls = {"tls-cert-file": str(cert), "tls-key-file": str(key), "tls-ca-cert-file": str(authority.cert)}
    with block(1) as (port,), old_server(tmp_path / "old", bundled_binary(), **tls) as source:
        source.execute_command("CONFIG", "SET", "tls-port", port)
        source.execute_command("SET", "key", "value")
        source.execute_command("ACL", "SETUSER", "mover", "on", ">of the source", "~*", "+@all")
        options = {f"shardwright_source_{name}": name for name in files}
        options |= {"shardwright_sources": [f"rediss://mover@127.0.0.1:{port}"], "shardwright_writers_stopped": True}
        done = play(project, {"tasks": [role("deploy"), role("import", vars=options)]})
    assert done.code == 0, done
    assert project.server().get("key") == "value"
    assert "others can read it" not in done.out + done.err
    assert plain_keys(project) == []
