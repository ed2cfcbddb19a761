"""`shardwright adopt`: writes an environment that matches a running cluster, so that the first plan is empty.

Before the text is written to disk, it is loaded and planned against the same view of the cluster that it was made from.
If that plan is not empty, the user sees its steps. Zones can't be seen from outside, so a comment asks the user to add
them.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path

from shardwright.adapters.clock import RealClock
from shardwright.adapters.resp import RespTransport
from shardwright.adapters.undeclared_seats import AnnouncedAddresses
from shardwright.app.adopt.adopted_spec import AdoptedSpec, adopted_spec, first_plan
from shardwright.app.adopt.sentinels import first_sentinel_plan, sentinel_spec
from shardwright.errors import PlanError, Problem, SpecError
from shardwright.model.login import Login
from shardwright.model.option_words import for_environment
from shardwright.model.plan import Plan
from shardwright.model.secret import Secret
from shardwright.model.wording import count
from shardwright.modes.cluster.control.discover import discover
from shardwright.modes.sentinel.control.discover import discover as discover_sentinels
from shardwright.spec.addresses import PLACEHOLDERS
from shardwright.spec.adopted_text import adopted_text
from shardwright.spec.load import loads
from shardwright.spec.model import ClusterSpec, Domain, Mode
from shardwright.spec.regular_files import read_regular
from shardwright.spec.scaffold import refuse_existing, write_pair
from shardwright.spec.security import MAX_FILE, ask_for, password_line

_POD = re.compile(r"([^.]*)\.(svc|pod)(\.|$)")


@dataclass(frozen=True, slots=True)
class PasswordSource:
    """Where the password is: in an environment variable or in a file. With neither, there is no password."""

    variable: str = ""
    file: Path | None = None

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
            return Secret(password_line(read_regular(self.file, MAX_FILE)[0]))
        except (OSError, ValueError) as error:
            found = f"{self.file}: {getattr(error, 'strerror', '') or 'not text in UTF-8'}"
            raise _wrong("password-file", found, "a file with one line") from error

    def section(self) -> str:
        """Return the source as a spec has it; empty if there is no password."""
        if self.variable:
            return f"{{env: {self.variable}}}"
        return f"{{file: {self.file.absolute()}}}" if self.file is not None else ""


@dataclass(frozen=True, slots=True)
class AdoptResult:
    """The files that were written, the spec with its findings, and what the first apply would do."""

    files: tuple[Path, Path]
    adoption: AdoptedSpec
    plan: Plan | None
    """None if the file has hosts or Sentinels that do not run yet."""


def adopt_environment(
    address: str,
    *,
    directory: Path,
    name: str,
    source: PasswordSource,
    env: Mapping[str, str],
    force: bool = False,
    add_sentinels: bool = False,
) -> AdoptResult:
    """Write `directory`/`name` for the cluster of the node at `address`. Change nothing else.

    Args:
        address: ``HOST:PORT`` of any cluster node, of a Sentinel, or of a standalone server.
        directory: the directory of all environments: ``inventories``.
        name: name of the environment and of the cluster.
        source: where the cluster's password is.
        env: environment variables, which may have the password.
        force: overwrite existing files.
        add_sentinels: write three new hosts for a single server.

    Raises:
        SpecError: ``adopt-address``, ``adopt-pods``, ``environment-exists``, or the password can't be read.
        ObservationError: the node gave no view.
        PlanError: a spec can't describe this cluster; lists every reason.
    """
    door = _door(address)
    refuse_existing(directory, name, force=force)
    password = source.read(env)
    adoption, planner = _look(door, name, password, add_sentinels)
    home = directory / name
    text = adopted_text(adoption.spec, source.section(), address)
    checked = text.replace("{name: new", "{name: host") if add_sentinels else text  # no placeholders by these names
    plan = planner(loaded(checked, home, env))
    return AdoptResult(write_pair(home, text), adoption, plan)


def _look(
    door: tuple[str, int], name: str, password: Secret | None, add_sentinels: bool
) -> tuple[AdoptedSpec, Callable[[ClusterSpec], Plan | None]]:
    """Return the spec for whatever runs at `door`, and a function that makes the first plan for it."""
    places = AnnouncedAddresses()
    first = places.seat_at(*door, 0)
    # With the user's name, a Sentinel that has no password accepts the login, too.
    with closing(RespTransport(places, Login(password) if password else None)) as transport:
        state = discover_sentinels(transport, first, places.seat_at)
    if state is not None:
        adoption = sentinel_spec(name, state, password, add_sentinels=add_sentinels)
        complete = state.sentinels or adoption.spec.mode is Mode.STANDALONE
        return adoption, first_sentinel_plan if complete else lambda _: None
    with closing(RespTransport(places, Login(password, "") if password else None)) as transport:
        found = discover(transport, RealClock(), first, places.seat_at, password)
    adoption = adopted_spec(name, found.observation, password=password, unlike=found.unlike)
    return adoption, lambda spec: first_plan(spec, found.observation)


def loaded(text: str, home: Path, env: Mapping[str, str]) -> ClusterSpec:
    """Load the text as every other command will.

    Raises:
        PlanError: ``adopt-not-sayable``.
    """
    try:
        return loads(text, file=str(home / "cluster.yml"), directory=home, env=env)[0]
    except SpecError as error:
        lines = [
            f"- {p.path}: {p.found}; wanted {p.wanted}" + (f" ({p.hint})" if p.hint else "") for p in error.problems
        ]
        raise PlanError(
            "adopt-not-sayable",
            f"{len(lines)} things in this cluster can't be written to a cluster.yml:\n" + "\n".join(lines),
            hint="change them on the running cluster, then adopt again",
        ) from error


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
    if adopted.plan is None:
        return [*said, "nothing was changed", f"next: shardwright deploy {adopted.files[0]} --dry"]
    if adopted.plan.empty:
        said.append("nothing was changed, and the first plan is empty")
    else:
        said.append(f"nothing was changed; the first apply would do {len(adopted.plan.steps)} things:")
        said += [f"  {step}" for step in adopted.plan.steps[:12]]
        said += [f"it needs your consent: {hazard.message} [{hazard.code}]" for hazard in adopted.plan.hazards]
    if spec.spread is Domain.HOST and len(spec.hosts) > 1:
        said.append("add zones to the hosts if they have some; then write  spread: zone")
    said.append(f"next: shardwright verify {adopted.files[0]}")
    return said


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
