"""A deployment on three lab hosts, and the edits that one of them can miss."""

from __future__ import annotations

import json
import time
from datetime import UTC, datetime, timedelta

from tests.faults.power.servers import NAME, PASSWORD, Servers
from tests.faults.wire import TlsPlace
from tests.kit.lab.added_layers import PREINSTALLED
from tests.kit.projects.ansible_runs import Played
from tests.kit.projects.certificates import Authority, expiring

TIMEOUT = 5
"""Seconds after which servers and Sentinels take a peer for dead."""
SECRETS = {name: f"the-secret-in-{name}-is-long" for name in ("NEW_PASSWORD", "SHOP", "NEW_SHOP", "INTERN")}
SECRETS["LEAKED_PASSWORD"] = PASSWORD
LOGINS = (PASSWORD, SECRETS["NEW_PASSWORD"])


class Members(Servers):
    def _named_primary(self):
        named = super()._named_primary()
        return next((place for place in self.places if place == named), named)  # with its TLS


class Deployment(Played):
    """`fields` is what the next command finds in `cluster.yml`. `retired` are the logins that must no longer work."""

    def __init__(self, lab, directory, mode, *, replicas, tls=False, aof=True):
        super().__init__(directory, "")
        self.lab, self.hosts = lab, lab.fresh(3, PREINSTALLED)
        self.sharded, self.replicas, self.retired = mode == "cluster", replicas, []
        first = self.hosts[0]
        self.fields = {
            "name": NAME,
            "mode": mode,
            "engine": "valkey",
            "replicas": replicas,
            "ssh": {"user": "deploy", "key": str(first.ssh_key), "known_hosts": str(first.known_hosts)},
            "hosts": [{"name": one.name, "address": one.address, "instances": self._count(one)} for one in self.hosts],
            "security": {"password": {"env": "LEAKED_PASSWORD"}},
            "users": {name: {"role": "app", "password": {"env": name.upper()}} for name in ("shop", "intern")},
            "persistence": {"aof": aof},
            "settings": {"maxmemory": "64mb", "repl-diskless-sync-delay": 0, "maxmemory-samples": 5},
        }
        if self.sharded:
            self.fields["settings"]["cluster-node-timeout"] = 1000 * TIMEOUT
        else:
            self.fields["sentinel"] = {"down_after": TIMEOUT, "failover_timeout": 2 * TIMEOUT}
        if tls:
            self.fields["tls"] = {"ca": "trusted.crt", "cert": "{host}.crt", "key": "{host}.key"}
            self.authority = Authority(directory)
            self._trust(self.authority)
            self._issue()

    def environ(self):
        return super().environ() | SECRETS

    def shardwright(self, *words, timeout=900):
        self.write(json.dumps(self.fields, indent=1))
        result = super().shardwright(*words, timeout=timeout)
        self.note(f"$ shardwright {' '.join(words)}\n{result}")
        return result

    def deploy(self, *options):
        result = self.shardwright("deploy", ".", *options)
        assert result.code == 0, result
        return result.out + result.err

    def note(self, text):
        with (self.directory / "test.log").open("a") as log:
            print(time.strftime("%T"), text, file=log)

    def members(self, hosts=None):
        """Those of these hosts, or of all, with the current password."""
        members = Members([], [], password=SECRETS[self.fields["security"]["password"]["env"]])
        for host in hosts or self.hosts:
            members.places += [self._place(host, 6379 + number) for number in range(self._count(host))]
            if not self.sharded:
                members.sentinels.append(self._place(host, 26379))
        return members

    def host_at(self, place):
        return next(host for host in self.hosts if host.address == place[0])

    def edits(self, changes):
        """Edit the files. Yields whenever a deploy is due."""
        if "password" in changes:
            self.fields["security"] = {"password": {"env": "NEW_PASSWORD"}, "retired": {"env": "LEAKED_PASSWORD"}}
            self.retired.append(PASSWORD)
        if "users" in changes:
            shop = {"role": "app", "password": {"env": "NEW_SHOP"}, "retired": {"env": "SHOP"}}
            self.fields["users"] = {"shop": shop}
            self.retired += [("shop", SECRETS["SHOP"]), ("intern", SECRETS["INTERN"])]
        if "setting" in changes:
            self.fields["settings"]["maxmemory-samples"] = 7
        if "expiry" in changes:
            self._issue()
        if "ca" in changes:
            old, self.authority = self.authority, Authority(self.directory, "next-ca")
            self._trust(old, self.authority)
            yield
            self._issue()
            yield
            self._trust(self.authority)
        yield

    def forget_retired(self):
        """The last step of each change of a password."""
        for section in (self.fields["security"], self.fields["users"]["shop"]):
            section.pop("retired", None)

    def age_certificate(self, host):
        """Stands for the days in which the certificate of a host expires. Its servers read the file at their next start."""
        cert = self.directory / f"{host.name}.crt"
        expired = expiring(self.authority, cert, datetime.now(UTC) - timedelta(days=1))
        script = f'printf %s "$1" >/etc/shardwright/{NAME}/server.pem'
        host.exec(["sh", "-c", script, "sh", expired + cert.with_suffix(".key").read_text()])

    def _trust(self, *authorities):
        (self.directory / "trusted.crt").write_text("".join(one.cert.read_text() for one in authorities))

    def _issue(self):
        for host in self.hosts:
            self.authority.leaf(host.name, host.address)

    def _count(self, host):
        return 1 + self.replicas if self.sharded else int(self.hosts.index(host) <= self.replicas)

    def _place(self, host, port):
        return TlsPlace(host.address, port) if "tls" in self.fields else (host.address, port)
