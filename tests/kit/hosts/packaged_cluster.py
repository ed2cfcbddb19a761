"""A cluster on one lab host whose engine comes from packages."""

from __future__ import annotations

import json
from pathlib import Path

import redis
from tests.kit.lab import LabHost
from tests.kit.projects.ansible_runs import Played
from tests.kit.projects.environments import CANARY, Result, client

APT_PIN = "/etc/apt/preferences.d/shardwright-trial.pref"
DNF_PIN = "/etc/yum.repos.d/shardwright-trial.repo"


class Cluster(Played):
    """Six servers on one host."""

    def __init__(self, directory: Path, host: LabHost) -> None:
        super().__init__(directory / "project", "")
        self.host = host

    def want(self, product: str, version: str, **repository: str) -> None:
        spec = {
            "name": "trial",
            "engine": {"product": product, "version": version} | ({"repository": repository} if repository else {}),
            "spread": "none",
            "ssh": {"user": "deploy", "key": str(self.host.ssh_key), "known_hosts": str(self.host.known_hosts)},
            "hosts": [{"name": "node", "address": self.host.address, "instances": 6}],
            "security": {"password": {"env": "SHARDWRIGHT_PASSWORD"}},
        }
        self.write(json.dumps(spec, indent=1))

    def verb(self, verb: str, *options: str) -> Result:
        return self.shardwright(verb, ".", *options, timeout=600)

    def deploy(self) -> Result:
        result = self.verb("deploy")
        assert result.proved, result
        return result

    def refused(self, code: str, *words: str) -> None:
        result = self.verb("plan")
        assert result.code == 4, result
        assert [word for word in (f"[{code}]", *words) if word not in text_of(result)] == [], result

    def shell(self, command: str) -> str:
        return self.host.exec(command, timeout=300).stdout.strip()

    def has(self, path: str) -> bool:
        return self.host.exec(["test", "-e", path], check=False).returncode == 0

    def files(self) -> str:
        """A checksum of the configuration and of the installed packages, and what is left in /var/tmp."""
        places = "/etc /var/lib/dpkg/status /usr/bin"
        return self.shell(
            f"find {places} -type f -printf '%p %s %T@\\n' | sort | md5sum; ls /var/tmp | grep -v ^systemd; true"
        )

    def running(self, field: str) -> set[str]:
        return {str(client(self.host.address, port).info()[field]) for port in range(6379, 6385)}

    def keys(self) -> redis.RedisCluster:
        return redis.RedisCluster(self.host.address, 6379, password=CANARY, decode_responses=True)

    def remove(self) -> None:
        result = self.verb("remove", "--data", "delete_data=trial", "--data", "allow=stops-servers")
        assert result.code == 0, result


def text_of(result: Result) -> str:
    return " ".join(f"{result.out} {result.err}".split())
