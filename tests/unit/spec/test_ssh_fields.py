"""The fields of `ssh`."""

import pytest

from shardwright.errors import SpecError
from shardwright.model.secret import Secret
from shardwright.spec.load import loads

SPEC = """\
name: cache
engine: valkey
shards: 3
replicas: 0
security: {open: true}
ssh: {sudo_password: SOURCE, jump: "ops@gate:7022"}
hosts:
  - {name: h1, address: 10.0.0.1}
  - {name: h2, address: 10.0.0.2, ssh: {port: 22}}
  - {name: h3, address: 10.0.0.3, ssh: {sudo_password: {env: THIRD}}}
"""


def test_a_sudo_password_is_read_once_and_a_host_may_have_its_own(tmp_path):
    source = """{command: [/bin/sh, -c, "echo >>calls; echo a b"]}"""
    spec, _ = loads(SPEC.replace("SOURCE", source), directory=tmp_path, env={"THIRD": "c"})
    assert [host.ssh.sudo_password for host in spec.hosts] == [Secret("a b"), Secret("a b"), Secret("c")]
    assert (tmp_path / "calls").read_text() == "\n"
    assert [host.ssh.port for host in spec.hosts] == [None, 22, None], "only a written port overrides ~/.ssh/config"


@pytest.mark.parametrize(
    ("source", "code"),
    [
        ("hunter2", "password-literal"),
        ("{env: NONE}", "password-env-missing"),
        ("{env: TWO}", "password-control-character"),
    ],
)
def test_a_wrong_source_is_named_without_the_password(source, code):
    with pytest.raises(SpecError) as error:
        loads(SPEC.replace("SOURCE", source), env={"THIRD": "c", "TWO": "hunter2\nid"})
    assert [(problem.code, problem.path) for problem in error.value.problems] == [(code, "ssh.sudo_password")]
    assert "hunter2" not in str(error.value)
