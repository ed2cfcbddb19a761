"""The shell steps of the CI examples, as they are printed, deploy a cluster with TLS from a fresh workspace each time."""

import json
import os
import re
import subprocess
import sys
from pathlib import Path

import pytest
import redis
import yaml
from tests.kit.projects.environments import ROOT, SHARDWRIGHT

pytestmark = [pytest.mark.lab, pytest.mark.timeout(900)]
PASSWORD = "correct horse battery staple, and more"
MAIN, PULL_REQUEST = "refs/heads/main", "refs/pull/7/merge"
TLS = "inventories/shop/tls"


def bash(script, directory, env):
    line = ["bash", "-eo", "pipefail", "-c", f"exec 2>&1\n{script}"]
    return subprocess.run(
        line, cwd=directory, env=env, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=400, check=False
    )


class Runner:
    """A self-hosted runner with an ssh key of its own. Its jobs return the step that failed, or else the last one."""

    def __init__(self, root: Path, repository: Path, secrets: dict[str, str]) -> None:
        self.workspace, self.temp, self.secrets = root / "workspace", root / "temp", secrets
        self.key = root / "home/.ssh/id_ed25519"
        self.key.parent.mkdir(parents=True)
        self.key.write_text("the runner's own")
        self.temp.mkdir()
        self.env = {name: value for name, value in os.environ.items() if re.match(r"(?i)pip_|ssl_|\w+_proxy", name)}
        self.env |= {
            "CI": "true",
            "HOME": str(root / "home"),
            "PATH": f"{Path(sys.base_prefix, 'bin')}:{os.defpath}",
            "PIP_COMPILE": "no",
        }
        subprocess.run(["git", "clone", "-q", repository, self.workspace], check=True)

    def _checkout(self, example):
        """Only the virtual environment stays, to save time."""
        assert (
            bash("git clean -qffdx -e .venv; git checkout -q .; git pull -q", self.workspace, self.env).returncode == 0
        )
        return yaml.safe_load((self.workspace / "ci" / example).read_text())

    def _assert_tidy(self):
        assert [(file, file.read_text()) for file in self.key.parent.iterdir()] == [(self.key, "the runner's own")]
        keys = bash(f"grep -rl --exclude-dir=.venv 'BEGIN .*PRIVATE KEY' . {self.temp}", self.workspace, self.env)
        assert keys.stdout == ""

    def github(self, ref, allow=""):
        job = self._checkout("github-actions.yml")["jobs"]["deploy"]
        context = {"runner.temp": str(self.temp), "inputs.allow": allow, "secrets.SHOP_CA_KEY": ""}
        context |= {f"secrets.{name}": value.rstrip() for name, value in self.secrets.items()}
        result = None
        for step in (step for step in job["steps"] if "run" in step):
            green = result is None or result.returncode == 0
            conditions = {None: green, "always()": True, f"github.ref == '{MAIN}'": green and ref == MAIN}
            if not conditions[step.get("if")]:
                continue
            texts = job["env"] | step.get("env", {})
            env = {name: re.sub(r"\$\{\{ (\S+) }}", lambda m: context[m[1]], text) for name, text in texts.items()}
            done = bash(step["run"], self.workspace, self.env | env | {"RUNNER_TEMP": str(self.temp)})
            if step.get("if") != "always()":
                result = done
        self._assert_tidy()
        return result

    def gitlab(self, name):
        document = self._checkout("gitlab-ci.yml")
        job = document[document[name]["extends"]] | document[name]
        files = {key: self.temp / key for key in self.secrets if key.startswith("SHOP_")}
        for key, file in files.items():
            file.write_text(self.secrets[key])
        env = self.env | self.secrets | {key: str(file) for key, file in files.items()}
        env |= {"CI_PROJECT_DIR": str(self.workspace), "ALLOW": document["variables"]["ALLOW"]["value"]}
        result = bash("\n".join([*job["before_script"], *job["script"]]), self.workspace, env)
        bash("\n".join(job["after_script"]), self.workspace, env)
        for file in files.values():
            file.unlink()
        self._assert_tidy()
        return result


@pytest.mark.long
def test_both_examples_deploy_with_the_ca_as_a_secret(lab, tmp_path):
    (host,) = lab.fresh(1)
    project, home = tmp_path / "project", tmp_path / "laptop"
    project.mkdir()
    (home / ".ssh").mkdir(parents=True)

    def laptop(script):
        env = {"HOME": str(home), "PATH": f"{SHARDWRIGHT.parent}:{os.defpath}", "SHARDWRIGHT_PASSWORD": PASSWORD}
        done = bash(script, project, env)
        assert done.returncode == 0, done.stdout

    commit = "git -c user.name=test -c user.email=test@example.org commit -qm change"
    laptop(f"""
        install -m 600 {host.ssh_key} ~/.ssh/id_ed25519; cp {host.known_hosts} ~/.ssh/known_hosts
        shardwright init shop --host {host.address} --replicas 0 --engine bundled
        sed -i 's/user: deploy/user: {host.ssh_user}/' inventories/shop/cluster.yml
        echo 'tls: true' >> inventories/shop/cluster.yml
        mkdir ci requirements; cp {ROOT}/requirements/run.txt requirements/
        for name in github-actions gitlab-ci; do
            shardwright explain $name | sed 's/staging/shop/g; s/STAGING/SHOP/g' > ci/$name.yml
        done
        pip wheel -q --no-deps --no-build-isolation --wheel-dir wheels {ROOT}
        git init -q; git add .; {commit}
    """)
    secrets = {
        "SHARDWRIGHT_PASSWORD": PASSWORD,
        "SHOP_SSH_KEY": Path(host.ssh_key).read_text(),
        "SHOP_KNOWN_HOSTS": Path(host.known_hosts).read_text(),
    }
    runner = Runner(tmp_path / "runner", project, secrets)

    refused = runner.github(PULL_REQUEST)
    assert (refused.returncode, "makes-ca-in-ci" in refused.stdout) == (4, True), refused.stdout

    laptop(f"shardwright plan shop; test ! -e {TLS}; shardwright deploy shop; git add -f {TLS}/ca.crt; {commit}")
    secrets["SHOP_CA_KEY"] = (project / TLS / "ca.key").read_text()
    client = redis.Redis(host.address, password=PASSWORD, ssl=True, ssl_ca_certs=str(project / TLS / "ca.crt"))
    spec = project / "inventories/shop/cluster.yml"
    spec.write_text(spec.read_text().replace("settings: {", "settings: {timeout: 77, "))
    laptop(f"git add .; {commit}")

    deployed = runner.github(MAIN, allow="evicts-keys,disconnects-clients")
    assert deployed.returncode == 0, deployed.stdout
    assert client.config_get("timeout") == {"timeout": "77"}

    def certificate():
        return host.exec(
            ["sh", "-c", f"openssl s_client -connect {host.address}:6379 </dev/null | openssl x509"]
        ).stdout

    served = certificate()
    again = runner.gitlab("deploy")
    assert again.returncode == 0, again.stdout
    assert json.loads((runner.workspace / "reports/latest.json").read_text())["verdict"] == "proved"
    assert (runner.workspace / "reports/latest.xml").is_file()
    assert (certificate(), "BEGIN CERTIFICATE" in served) == (served, True)

    secrets["SHARDWRIGHT_PASSWORD"] = f"not {PASSWORD}"
    for preview in (runner.github(PULL_REQUEST), runner.gitlab("plan")):
        assert (preview.returncode != 0, "password" in preview.stdout) == (True, True), preview.stdout
