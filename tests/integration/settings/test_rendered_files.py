"""A real server and a real Sentinel of each supported series start with every directive that can be rendered for them.

A series that no package source offers runs if `SHARDWRIGHT_TEST_SERVERS` names its server.
"""

from __future__ import annotations

import grp
import json
import os
import re
import subprocess
import tempfile
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path

import pytest
from tests.kit.engines.modules import build_module
from tests.kit.engines.releases import FORKED, RELEASES, release_or_skip
from tests.kit.loopback.configured import at
from tests.kit.ports import block
from tests.kit.projects.environments import CANARY
from tests.kit.waiting import wait_for

from shardwright.app.environment import Environment
from shardwright.engines import REDIS, VALKEY, Role, identify_binary, table
from shardwright.engines.reserved_directives import owner
from shardwright.modes.cluster import placement
from shardwright.modes.sentinel import topology
from shardwright.platforms.hosts.state.parse import parse
from shardwright.platforms.hosts.state.preflight import unsupported_now
from shardwright.server.file_defaults import FILE_DEFAULTS
from shardwright.server.sized_defaults import LAZY_FLUSH
from shardwright.spec.load import load

pytestmark = [pytest.mark.engine, pytest.mark.independent]

TEMPLATES = Path(__file__).parents[3] / "templates/server"
SERIES = [(engine.product, f"{major}.{minor}") for engine in (REDIS, VALKEY) for major, minor in engine.series]
CASES = [pytest.param((one, ""), id="-".join(one), marks=[pytest.mark.long] * (one not in RELEASES)) for one in SERIES]
CASES.append(pytest.param((FORKED, "Server v=7.2.7 sha=0"), id="redis-7.2-as-valkey-7.2"))
PASSWORDS = {"DEFAULT": CANARY} | {role.name: f"the-password-of-{role}" for role in Role}
TLS_FIELDS = {"certificate_users": True, "peer_name": "members.example"}
AS_REDIS = "extended-redis-compatibility"


class Host:
    """This machine with one release. `banner` is what a deploy would read from ``--version``."""

    def __init__(self, directory, ports, binary, banner):
        self.directory, self.ports, self.binary = directory, ports, binary
        self.product, self.version = identify_binary(banner)
        self.state = replace(parse([]), engine=banner)

    def blueprint(self, mode, **fields):
        """The files that a deploy would write here; None if it would refuse."""
        ports = [*self.ports[: {"cluster": 6, "sentinel": 3, "standalone": 1}[mode]]]
        host = {"name": "here", "address": "127.0.0.1", "connect": "@local", "ports": ports, "zone": "a"}
        document = {
            "name": mode,
            "mode": mode,
            "engine": {"product": self.product, "program": f"/opt/{self.product}-server"},
            "hosts": [host | ({"hostname": "localhost"} if mode == "cluster" else {})],
            "spread": "none",
            "service_manager": "direct",
            "user": "",
            "paths": {"base": "./base"},
            "security": {"password": {"env": "DEFAULT"}},
        }
        file = self.directory / mode / "cluster.yml"
        file.parent.mkdir(exist_ok=True)
        file.write_text(json.dumps(document | fields))
        spec = load(file, env=PASSWORDS)
        blueprint = Environment(file, spec).blueprints.fitting(spec.hosts[0], self.state)
        return None if any(unsupported_now("here", spec, blueprint, self.state)) else blueprint

    @contextmanager
    def running(self, blueprint, process="server"):
        """Start the first such process from its file. Provides the directives in that."""
        for directory in blueprint.directories:
            Path(directory.path).mkdir(parents=True, exist_ok=True)
        for file in blueprint.files:
            Path(file.path).write_text(file.content)
        instance = next(one for one in blueprint.instances if one.process == process)
        names = set(re.findall(r"(?m)^(?:sentinel )?[a-z][\w-]*", Path(instance.config).read_text()))
        log, words = Path(instance.log), [self.binary, instance.config, *["--sentinel"] * (process == "sentinel")]
        log.write_text("")
        with log.open("a") as output, subprocess.Popen(words, stdout=output, stderr=output) as server:

            def has_started():
                assert server.poll() is None, log.read_text()
                return re.search("Ready to accept connections|Sentinel ID is", log.read_text())

            try:
                wait_for(has_started, f"the {process} has started", 60)
                yield names
            finally:
                server.kill()

    def known(self, names):
        """Those of the directives that the server itself says it has."""
        with self.running(self.blueprint("standalone")), at(self.ports[0], password=CANARY) as client:
            file_only = {name for name in names if name.startswith("sentinel ") or name in ("user", "loadmodule")}
            return file_only | {name for name in names if client.config_get(name)}

    def all_fields(self):
        """The fields that bring further lines, as far as a deploy accepts them here."""
        tls = {name: value for name, value in TLS_FIELDS.items() if self.blueprint("standalone", tls={name: value})}
        roles = [role.value for role in Role if role not in (Role.NONE, Role.SENTINEL)]
        as_redis = {AS_REDIS: "yes"} if table(self.product, self.version).get(AS_REDIS) else {}
        return {
            "tls": tls or True,
            "users": {role: {"role": role, "password": {"env": role.upper()}} for role in roles},
            "modules": [str(build_module(self.directory / "tally.so"))],
            "settings": {"maxmemory": "8gb", **as_redis},
            "persistence": {"aof": False, "save": []},
        }


@pytest.fixture(params=CASES)
def host(request, tmp_path):
    release, banner = request.param
    binary = release_or_skip(*release)
    with block(20) as ports:
        yield Host(tmp_path, ports, binary, banner or subprocess.check_output([binary, "--version"], text=True))


def in_template(name):
    text = (TEMPLATES / name).read_text()
    return {*re.findall(r"""\b(?:own|setting)\(["']([^"']+)""", text), *re.findall(r"(?m)^[a-z][\w-]*", text), "user"}


def test_servers_and_sentinels_start_with_all_our_own_directives(host):
    fields = host.all_fields()
    cluster = host.blueprint("cluster", bus_offset=10, **fields)
    fields["users"]["sentinel"] = {"role": "sentinel", "password": {"env": "SENTINEL"}}
    watched = host.blueprint("sentinel", **fields)
    tried = set()
    for blueprint in (cluster, watched):
        with host.running(blueprint) as names:
            tried |= names
    with host.running(watched, "sentinel") as tried_by_sentinel:
        pass

    renderable = {*in_template("node.conf.j2"), "loadmodule", "rdb-del-sync-files", *FILE_DEFAULTS}
    renderable |= {*placement.OWN_DEFAULTS, *placement.LIVE_DEFAULTS, *topology.OWN_DEFAULTS}
    if host.product == "valkey":
        renderable.remove(LAZY_FLUSH)
    untried = (renderable - tried) | (in_template("sentinel.conf.j2") - tried_by_sentinel)
    only_in_some = {"availability-zone", "tls-auth-clients-user", "tls-expected-peer-name", AS_REDIS}
    assert untried <= only_in_some, "add to `all_fields`"
    assert host.known(untried) == set(), "the server has these, so they must not be left out"


def test_a_server_starts_with_all_settings_that_a_deploy_accepts(host):
    settings = {}
    for directive in table(host.product, host.version).directives.values():
        # Hidden ones differ between the patches of a series.
        if directive.default is not None and not (directive.alias or directive.hidden or owner(directive.name)):
            settings[directive.name] = directive.default
    if "unixsocketgroup" in settings:
        settings["unixsocketgroup"] = grp.getgrgid(os.getgid()).gr_name
    with tempfile.TemporaryDirectory(dir="/tmp") as short_path:
        # A mode and a group need a socket. The default of `bind` would open the server to other machines.
        settings |= {"unixsocket": f"{short_path}/{{port}}.sock", "bind": "127.0.0.2"}
        with host.running(host.blueprint("cluster", bus_offset=10, settings=settings)) as tried:
            assert tried >= settings.keys()
