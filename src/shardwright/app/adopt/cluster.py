"""`shardwright adopt`: writes an environment that matches a running cluster, so that the first plan is empty.

Before the text is written to disk, it is loaded. Then it is planned against the running servers. If that plan is not
empty, the user sees its steps. Zones can't be seen from outside, so a comment asks the user to add them.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace
from pathlib import Path

from shardwright.adapters.bounded_stream import Connect
from shardwright.app.adopt.adopted_spec import AdoptedSpec
from shardwright.app.adopt.environment_files import earlier_passwords, loaded, write_environment
from shardwright.app.adopt.import_instead import offering_import
from shardwright.app.adopt.look import look
from shardwright.app.adopt.route import SshLogin, open_route
from shardwright.app.adopt.tls import TlsClient, TlsFiles, missing_keys
from shardwright.app.adopt.users import Access
from shardwright.app.adopt.whole_spec import on_hosts
from shardwright.app.environment import Environment
from shardwright.app.request import Request
from shardwright.app.session import Session
from shardwright.errors import Problem, SpecError
from shardwright.model.auth_state import DEFAULT
from shardwright.model.input_limits import PASSWORD_FILE_BYTES
from shardwright.model.login import Login
from shardwright.model.option_words import for_environment
from shardwright.model.plan import Plan
from shardwright.model.report import Finding, Severity
from shardwright.model.run import Command
from shardwright.model.secret import Secret
from shardwright.model.security_steps import ChangeTls
from shardwright.model.wording import count
from shardwright.platforms.hosts.platform import HostsPlatform
from shardwright.spec.checks.addresses import PLACEHOLDERS
from shardwright.spec.checks.security import ask_for, password_line
from shardwright.spec.local_files.regular_files import read_regular
from shardwright.spec.model import ClusterSpec, Domain, Mode
from shardwright.spec.values.names import LOCAL
from shardwright.spec.writing.adopted_text import adopted_text
from shardwright.spec.writing.scaffold import refuse_existing

_POD = re.compile(r"([^.]*)\.(svc|pod)(\.|$)")


@dataclass(frozen=True, slots=True)
class PasswordSource:
    """Where the password is: in an environment variable or in a file. With neither, there is no password."""

    variable: str = ""
    file: Path | None = None
    user: str = DEFAULT

    def read(self, env: Mapping[str, str]) -> Secret | None:
        """Return the password; None if there is none.

        Raises:
            SpecError: ``password-env-missing`` or ``password-file``.
        """
        if self.variable and self.variable not in env:
            hint = f"{ask_for(self.variable)}  and type it; in a pipeline, make it a secret"
            raise _wrong("password-env-missing", f"no variable {self.variable}", "the password in it", hint)
        if self.variable:
            return Secret(env[self.variable])
        if self.file is None:
            return None
        try:
            return Secret(password_line(read_regular(self.file, PASSWORD_FILE_BYTES)[0]))
        except (OSError, ValueError) as error:
            found = f"{self.file}: {getattr(error, 'strerror', '') or 'not text in UTF-8'}"
            raise _wrong("password-file", found, "a file with one line") from error

    def access(self, env: Mapping[str, str], home: Path) -> Access:
        """Return the login, for the environment in `home`. Raises the errors of `read`, and ``password-missing``."""
        password = self.read(env)
        if password is None and self.user != DEFAULT:
            raise _wrong("password-missing", f"no password for the user {self.user}", "its variable or file")
        file = {"file": str(self.file.absolute())} if self.file is not None else {}
        source = {"env": self.variable} if self.variable else file
        return Access(Login(password, self.user) if password else None, source, earlier_passwords(home))


@dataclass(frozen=True, slots=True)
class AdoptResult:
    """The files that were written, cluster.yml first; the spec with its findings; what the first apply would do."""

    files: tuple[Path, ...]
    adoption: AdoptedSpec
    plan: Plan | None
    """None if the file has hosts or Sentinels that do not run yet, or names keys that the user must copy first."""
    needs_root: bool = False
    """Whether the servers are a service of this machine, where shardwright does not use sudo."""


@offering_import()
def adopt_environment(
    address: str,
    *,
    directory: Path,
    name: str,
    source: PasswordSource,
    env: Mapping[str, str],
    force: bool = False,
    standalone: bool = False,
    drop: Collection[str] = (),
    tls: TlsFiles | None = None,
    ssh: SshLogin | None = None,
) -> AdoptResult:
    """Write `directory`/`name` for the cluster of the node at `address`. Change nothing else.

    Args:
        address: ``HOST:PORT`` of any cluster node, of a Sentinel, or of a server without Sentinels.
        directory: the directory of all environments: ``inventories``.
        name: name of the environment and of the cluster.
        source: the user to log in as, and where its password is.
        env: environment variables, which may have the password.
        force: overwrite existing files.
        standalone: write a single server as it is, without three new hosts.
        drop: names of the losses that the user accepts.
        tls: the files to connect with; None: without TLS.
        ssh: the host from which to connect; None: this machine.

    Raises:
        SpecError: ``adopt-address``, ``adopt-pods``, ``environment-exists``, or a file or variable can't be read.
        ObservationError: the ssh login has failed, or the node gave no view.
        PlanError: a spec can't describe this cluster; lists every reason.
    """
    door, home = _door(address), directory / name
    refuse_existing(directory, name, force=force)
    access = source.access(env, home)
    with open_route(ssh) as route:
        client = TlsClient(tls, route.connect) if tls else None
        connect = client.open if client else route.connect
        found = look(door, name, access.login, connect, standalone=standalone, encrypted=tls is not None)
        owners = route.owners(found.details)
        whole = on_hosts(found, access, client, drop, owners, route.socket_modes(found.details))
        adoption, users = replace(whole.adoption, spec=route.in_spec(whole.adoption.spec, found.details)), whole.users
        text = adopted_text(adoption.spec, users.password, address, users.entries, system=whole.system)
        checked = text.replace("{name: new", "{name: host")  # no placeholders by these names
        spec = loaded(checked, whole.files, env)
        is_running = adoption.spec.mode is not Mode.SENTINEL or adoption.spec.sentinel is not None
        plan = first_plan(spec, route.connect) if is_running and not whole.keys else None
    if keys := {home / target: origin for origin, target in whole.keys if not (home / target).exists()}:
        adoption = replace(adoption, findings=(*adoption.findings, missing_keys(keys)))
    if spec.hosts[0].connect == LOCAL and not owners:
        adoption = replace(adoption, findings=(_elsewhere(name), *adoption.findings))
    needs_root = whole.system and spec.hosts[0].connect == LOCAL
    return AdoptResult(write_environment(home, text, whole.files), adoption, plan, needs_root)


def _elsewhere(name: str) -> Finding:
    message = "cluster.yml names this machine as the host, but no process of these servers can be seen here"
    hint = "if you came through a tunnel, adopt again with --force, and name their host with --ssh"
    return Finding("adopt-hosts-not-managed", Severity.WARNING, name, message, hint)


def first_plan(spec: ClusterSpec, connect: Connect | None = None) -> Plan:
    """Return what an apply of `spec` would do. Asks the servers, and raises the errors of `Mode.preview_plan`."""
    session = Session(Environment(Path(), spec), HostsPlatform(connect), Request(Command.PLAN))
    with session.context() as context:
        plan = session.mode.preview_plan(context).made
    # Only a deploy changes TLS: it must write the files first.
    phases = (phase for phase in plan.phases if not any(isinstance(step, ChangeTls) for step in phase.steps))
    return replace(plan, phases=tuple(phases))


def adoption_text(adopted: AdoptResult) -> list[str]:
    """Describe the result of an adoption, for people."""
    spec = adopted.adoption.spec
    placed = for_environment(str(adopted.files[0].parent))
    said = [f"{f.severity}: {f.message} [{f.code}]\n  hint: {placed(f.hint)}" for f in adopted.adoption.findings]
    said += [f"wrote {path}" for path in adopted.files]
    if spec.hosts[0].name in PLACEHOLDERS:
        names = [host.name for host in spec.hosts[:-1]]
        new, limits = ", ".join(names), " --limit ".join(names)
        said.append(
            f"nothing was changed; write the addresses of the hosts {new} into cluster.yml: they get replicas and Sentinels"
        )
        said.append("to manage the server alone, on its own host, adopt again with  --standalone --force")
        return [*said, f"next: shardwright deploy {adopted.files[0]} --limit {limits}"]
    replicas = count(spec.replicas, "replica")
    shape = {
        Mode.CLUSTER: f"{count(spec.shards, 'shard')} with {replicas} each",
        Mode.SENTINEL: f"1 primary, {replicas}, {spec.sentinel.count if spec.sentinel else 'no'} Sentinels",
        Mode.STANDALONE: "1 server",
    }[spec.mode]
    said.append(
        f"{spec.name}: {shape}, {count(len(spec.hosts), 'host')}, {spec.engine.product.value} {spec.engine.version}"
    )
    if spec.spread is Domain.HOST and len(spec.hosts) > 1:
        said.append("add zones to the hosts if they have some; then write  spread: zone")
    if adopted.needs_root:
        said.append("the servers are a service of this machine: deploy as root")
    file, plan = adopted.files[0], adopted.plan
    if plan is None:
        has_failover = spec.sentinel is not None or (spec.mode.sharded and spec.replicas)
        downtime = "" if has_failover else " --allow restarts-without-replica"
        return [*said, "nothing was changed", f"next: shardwright deploy {file} --dry --allow take-over{downtime}"]
    if plan.empty:
        return [*said, "nothing was changed, and the first plan is empty", f"next: shardwright verify {file}"]
    return [
        *said,
        f"nothing was changed; the first apply would do {count(len(plan.steps), 'thing')}:",
        *(f"  {step}" for step in plan.steps[:12]),
        *(f"it needs your consent: {hazard.message} [{hazard.code}]" for hazard in plan.hazards),
        f"verify fails until they are done; before you add or replace a host, run: shardwright apply {file}",
        f"next: shardwright plan {file} --servers-only",
    ]


def _door(address: str) -> tuple[str, int]:
    host, colon, port = address.rpartition(":")
    if not colon or not host.strip("[]") or not port.isdecimal() or not 0 < int(port) < 65_536:
        raise _wrong("adopt-address", ascii(address)[:80], "HOST:PORT", "for example  10.0.0.1:6379")
    if inside := _POD.search(host):
        hint = f"for example  shardwright adopt app=redis --namespace {inside[1]}"
        raise _wrong("adopt-pods", f"{address}, a name inside Kubernetes", "the labels of the pods", hint)
    return host.strip("[]"), int(port)


def _wrong(code: str, found: str, wanted: str, hint: str = "") -> SpecError:
    return SpecError([Problem(code, "", found, wanted, hint)], file="command line")
