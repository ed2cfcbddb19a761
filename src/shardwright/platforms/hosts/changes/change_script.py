"""Turns the changes of one batch into a script, and parses the script's output. Pure text.

The script contains file contents as base64, so it is only sent by stdin. If later stages depend on the result, the
script ends by inspecting the host again. That way the change and the inspection take one round trip.
"""

from __future__ import annotations

import base64
import re
import shlex
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field, replace

from shardwright.platforms.hosts.blueprint.model import (
    Blueprint,
    BundleSource,
    Directory,
    File,
    Instance,
    KernelSetting,
    Mount,
    NamedPath,
)
from shardwright.platforms.hosts.changes.actions import (
    AcceptMove,
    CreateUser,
    EnableInstances,
    FirewallChange,
    InstallBundle,
    InstallFromRepository,
    InstallNfsClient,
    InstallPackages,
    MarkInstances,
    MaskUnit,
    Relabel,
    ReloadManager,
    Remove,
    RemovePolicy,
    RenameMark,
    ReplaceUsers,
    RestartInstances,
    RetireFiles,
    Seed,
    StartInstances,
    TakeOver,
    TryModules,
)
from shardwright.platforms.hosts.changes.module_trial import trial_words
from shardwright.platforms.hosts.changes.nodes_conf import CopyNodeLists, RestoreIdentity
from shardwright.platforms.hosts.changes.plan import Change
from shardwright.platforms.hosts.changes.service_commands import data_pattern, log_pattern, restart_calls, start_seconds
from shardwright.platforms.hosts.firewall.changes import is_optional
from shardwright.platforms.hosts.firewall.wanted import Names
from shardwright.platforms.hosts.state.host_questions import dpkg_bounds, engine_bounds, logfiles, script_text
from shardwright.platforms.hosts.state.marks import mark_of
from shardwright.platforms.hosts.state.model import HostState
from shardwright.platforms.hosts.state.parse import parse
from shardwright.platforms.hosts.takeover import script as takeover
from shardwright.platforms.survey_script import DiskVerb, disk_command
from shardwright.rendering import render
from shardwright.spec.model import ServiceManager

_LIBRARY = (
    "other_users.sh",
    "reason.sh",
    "services.sh",
    "selinux.sh",
    "apply.sh",
    "versions.sh",
    "dnf.sh",
    "packages.sh",
)
_STATE = "state"
_END = "SHARDWRIGHT_END_OF_CONTENT"
_CODED = re.compile(r"\[(?P<code>[a-z][a-z0-9-]+)\] (?P<seen>.*?)(?:; hint: (?P<hint>.*))?$", re.DOTALL)


@dataclass(frozen=True, slots=True)
class Failure:
    """Why a batch stopped: the change that failed, a stable code, what was seen, and a hint if there is one."""

    change: Change | None
    code: str
    seen: str
    hint: str = ""


@dataclass(frozen=True, slots=True)
class BatchResult:
    """The result of a batch: completed changes, warnings, the failure that stopped it, and the state of the host."""

    done: tuple[Change, ...] = ()
    warnings: tuple[tuple[str, str], ...] = ()
    failure: Failure | None = None
    state: HostState | None = field(default=None, repr=False)


def batch_script(changes: Sequence[Change], blueprint: Blueprint, family: str, look: str, *, lock_wait: int) -> str:
    """A script that makes `changes` in order and stops at the first failure. A bundle needs its `payload`.

    Args:
        changes: of one stage.
        blueprint: of the host.
        family: the host's operating system family.
        look: a script from `host_questions.look_script` that inspects the host at the end, or empty.
        lock_wait: seconds to wait for another process that installs packages.
    """
    masks = [number for number, change in enumerate(changes) if isinstance(change.action, MaskUnit)]
    writer = _Writer(blueprint, family, lock_wait, masks[-1] if masks else -1)
    steps = [writer.step(number, change) for number, change in enumerate(changes)]
    removes = any(isinstance(c.action, Remove) for c in changes)
    names = _LIBRARY + (("remove.sh", "prune.sh") if removes else ())
    names += repository_scripts(family) if any(isinstance(c.action, InstallFromRepository) for c in changes) else ()
    names += ("named_paths.sh",) if blueprint.named_paths else ()
    library = [script_text(name) for name in names]
    library.append(f"SW_LOGFILES={shlex.quote(logfiles(blueprint.servers))}")
    library += [seed_library(blueprint)] if any(isinstance(c.action, Seed) for c in changes) else []
    library += [marks_library(blueprint)] if any(isinstance(c.action, RenameMark) for c in changes) else []
    library += [_as_user(blueprint)] if any(isinstance(c.action, RetireFiles) for c in changes) else []
    if any(isinstance(c.action, FirewallChange) or is_optional(blueprint, c.action) for c in changes):
        library += [f"proof_file={shlex.quote(Names.of(blueprint).proof_file)}", script_text("firewall.sh")]
    if any(isinstance(c.action, TryModules) for c in changes):
        library += [render("sh/as_user.sh", {}), script_text("modules.sh")]
    library += [takeover.library()] if any(isinstance(c.action, TakeOver) for c in changes) else []
    return "\n".join([*library, *steps, f"printf '{_STATE}\\n'", look, "exit 0"])


def payload(archive: bytes) -> bytes:
    """The lines that must follow a `batch_script` that installs this bundle."""
    return b"#payload\n%b#end of payload\n" % base64.encodebytes(archive)


def repository_scripts(family: str) -> tuple[str, str]:
    """The names of the scripts that get the engine from `engine.repository`."""
    return "repository.sh", "repository_apt.sh" if family == "debian" else "repository_dnf.sh"


def seed_library(blueprint: Blueprint) -> str:
    """The shell functions of `Seed`."""
    return render("sh/seed.sh", {}) + _with_user(blueprint, "seed.sh")


def marks_library(blueprint: Blueprint) -> str:
    """The shell functions that write the marks in data directories."""
    return _with_user(blueprint, "marks.sh")


def _with_user(blueprint: Blueprint, name: str) -> str:
    return f"{_as_user(blueprint)}\n{script_text(name)}"


def _as_user(blueprint: Blueprint) -> str:
    user = shlex.quote(blueprint.user.name if blueprint.user else "")
    return f"user={user}\n{render('sh/as_user.sh', {})}"


def read_result(lines: Iterable[str], changes: Sequence[Change], ok: bool, errors: Iterable[str]) -> BatchResult:
    """The result of a batch, from the output of its script."""
    done: list[Change] = []
    warnings: list[tuple[str, str]] = []
    failure: Failure | None = None
    denials: dict[str, str] = {}
    rows = list(lines)
    at = rows.index(_STATE) if _STATE in rows else len(rows)
    for row in rows[:at]:
        kind, _, rest = row.partition("\t")
        number, _, words = rest.partition("\t")
        change = changes[int(number)] if number.isdigit() and int(number) < len(changes) else None
        if kind == "did" and change is not None:
            done.append(change)
        elif kind == "denied":
            denials[number] = words
        elif kind == "warn":
            coded = _with_denials(explain_failure(words, change), denials.pop(number, ""))
            warnings.append((coded.code, f"{coded.seen}; {coded.hint}"))
        elif kind == "fail":
            failure = _with_denials(explain_failure(words, change), denials.pop(number, ""))
    if at == len(rows) and failure is None:
        words = " ".join(errors)[-300:] or "it ended without a message" + ("" if ok else ", but failed")
        failure = explain_failure(words, None)
    return BatchResult(tuple(done), tuple(warnings), failure, parse(rows[at + 1 :]) if at < len(rows) else None)


def _with_denials(failure: Failure, denials: str) -> Failure:
    """The failure with what SELinux denied during the change. That may be about another program, so the code stays."""
    if not denials:
        return failure
    advice = "if the denial is the cause, audit2why on the host says which rule or label is missing"
    seen = f"{failure.seen}; meanwhile SELinux logged: {denials}"
    return replace(failure, seen=seen, hint="; ".join(filter(None, (failure.hint, advice))))


def explain_failure(words: str, change: Change | None) -> Failure:
    """The failure that the output of a command describes. Detects full and read-only disks for every command."""
    text = " ".join(words.split())
    if (coded := _CODED.search(text)) is not None:
        return Failure(change, coded["code"], coded["seen"], coded["hint"] or "")
    if "No space left" in text or "Disk quota exceeded" in text:
        return Failure(change, "disk-full", text, "make room there (df -h), then run again")
    if "Read-only file system" in text:
        return Failure(change, "read-only", text, "find out why it is read-only (dmesg, mount), remount it, run again")
    if "Operation not permitted" in text or "Permission denied" in text:
        return Failure(
            change, "not-permitted", text, "look at the path's owner and attributes (lsattr), and at ssh.sudo"
        )
    return Failure(
        change, "change-failed", text, "fix what the message says, then run again: it skips what is already done"
    )


@dataclass(frozen=True, slots=True)
class _Writer:
    blueprint: Blueprint
    family: str
    lock_wait: int
    last_mask: int

    def step(self, number: int, change: Change) -> str:
        """The shell lines for one change."""
        how = "try_filter" if is_optional(self.blueprint, change.action) else "step"
        match change.action:
            case File(kept=True) as file:
                return self._call("step", number, "put_again", file.path, file.owner, file.group, file.mode)
            case File() as file:
                return self._file(how, number, file)
            case ReplaceUsers(file):
                return self._file(how, number, file, "put_users")
            case Directory(path, owner, group, mode):
                return self._call("step", number, "folder", path, owner, group, mode)
            case NamedPath(_, setting, path):
                user = self.blueprint.user.name if self.blueprint.user else ""
                return self._call("step", number, "provide_path", user, setting, path)
            case CreateUser(name, user_id):
                return self._call("step", number, "account", name, str(user_id or ""))
            case KernelSetting(name, path, value):
                return self._call("try", number, "kernel", path, value, name)
            case Mount(source, target, fstype, options, needed, hint):
                return self._call("step" if needed else "try", number, "attach", source, target, fstype, options, hint)
            case MaskUnit(unit):
                return self._call("step", number, "mask", unit, *["reload"] * (number == self.last_mask))
            case RemovePolicy():
                return self._call("step", number, "release_policy")
            case InstallFromRepository(packages=packages, words=words):
                return self._call("step", number, "repository_install", str(self.lock_wait), *words, *packages)
            case InstallNfsClient(needed=False) as install:
                return self._packages("try", number, install)
            case InstallPackages() as install:
                return self._packages(how, number, install)
            case InstallBundle():
                return self._bundle(number)
            case Remove(words) | Seed(words) | FirewallChange(words):
                return self._call(how, number, *words)
            case TryModules():
                return self._call("step", number, *trial_words(self.blueprint))
            case RenameMark(instance):
                note, mark = f"{instance.config.removesuffix('.conf')}.expected", mark_of(self.blueprint, instance)
                return self._call("step", number, "rename_mark", instance.data, note, mark)
            case RetireFiles(instance, moves_all=True):  # its new configuration must not meet the old files
                command = disk_command(DiskVerb.RETIRE, instance.data, "", settings="appendonly no")
                return self._call("step", number, "as_user", "timeout", "60", *command)
            case RetireFiles(instance):  # a broken disk must not prevent a removal
                command = disk_command(DiskVerb.RETIRE, instance.data, self.blueprint.engine.server, instance.config)
                return self._call("try", number, "as_user", "timeout", "60", *command)
            case Relabel(paths):
                return self._call("try", number, "relabel", *paths)
            case ReloadManager():
                return self._call("step", number, "reload")
            case RestoreIdentity(instance, node_id):
                return self._guard("step", number, "restore", str(instance.endpoint.port), node_id)
            case CopyNodeLists(pairs):
                return self._guard("try", number, "keep", *(f"{i.endpoint.port}={node_id}" for i, node_id in pairs))
            case EnableInstances(instances):
                return self._call("step", number, "enable_systemd", *(i.service for i in instances))
            case MarkInstances(instances):
                return self._guard("step", number, "running", *(str(i.endpoint.port) for i in instances))
            case AcceptMove(instances):
                return self._guard("step", number, "moved", *(str(i.endpoint.port) for i in instances))
            case StartInstances(instances):
                return self._start(number, instances)
            case TakeOver(instance, facts):
                variables, words = takeover.call(self.blueprint, instance, facts)
                return f"{variables}\n{self._call('step', number, *words)}"
            case RestartInstances(instances, reload=True):
                user = self.blueprint.user.name if self.blueprint.user else ""
                return self._call("try", number, "reload_sidecar", user, instances[0].config)
            case RestartInstances(instances):
                how = self._how(instances)
                return "\n".join(self._call(how, number, *w) for w in restart_calls(self.blueprint, instances))

    def _how(self, instances: tuple[Instance, ...]) -> str:
        """How to start these: a sidecar that fails must not stop a deploy."""
        return "try" if self.blueprint.are_sidecars(instances) else "step"

    @staticmethod
    def _call(how: str, number: int, *words: str) -> str:
        return " ".join([how, str(number), *map(shlex.quote, words)])

    def _guard(self, how: str, number: int, *words: str) -> str:
        return self._call(how, number, "guarded", self.blueprint.guard, *words)

    def _file(self, how: str, number: int, file: File, function: str = "put") -> str:
        content = base64.encodebytes(file.content.encode()).decode()
        call = self._call(how, number, function, file.path, file.owner, file.group, file.mode)
        ours = any(file.path == i.config for i in self.blueprint.instances)
        kept = f"remember {shlex.quote(file.path)}\n" if ours else ""
        return f"{kept}{call} <<'{_END}'\n{content}{_END}"

    def _packages(self, how: str, number: int, install: InstallPackages) -> str:
        engine, versions = self.blueprint.engine, install.versions
        bounds = dpkg_bounds(versions) if versions else engine_bounds(engine)
        source = (install.suite or "",) if self.family == "debian" else install.planned
        words = (str(self.lock_wait), *source, bounds, versions or engine.versions, *install.packages)
        return self._call(how, number, f"packages_{self.family}", *words)

    def _bundle(self, number: int) -> str:
        source = self.blueprint.engine.source
        assert isinstance(source, BundleSource)
        encoded = base64.encodebytes(source.install_script.encode()).decode()
        unpack = 'sed \'1,/^#payload$/d; /^#end of payload$/,$d\' "$work/script" | base64 -d >"$work/bundle"'
        install = self._call("step", number, "labeled", source.target, "sh") + ' "$work/install"'
        arguments = " ".join(map(shlex.quote, (source.sha256, source.target, source.current)))
        return (
            f'{unpack}\nbase64 -d >"$work/install" <<\'{_END}\'\n{encoded}{_END}\n{install} "$work/bundle" {arguments}'
        )

    def _start(self, number: int, instances: tuple[Instance, ...]) -> str:
        ports, how = [str(i.endpoint.port) for i in instances], self._how(instances)
        guarded = self.blueprint.guard and not self.blueprint.are_sidecars(instances)
        lines = [self._guard("step", number, "adopt", *ports)] if guarded else []
        if self.blueprint.manager is ServiceManager.SYSTEMD:
            pairs = [f"{i.service}={i.client_ports[0]:04X}" for i in instances]
            lines.append(self._call(how, number, "enable_systemd", *(i.service for i in instances)))
            limit = str(start_seconds(self.blueprint))
            lines.append(self._call(how, number, "start_systemd", limit, data_pattern(instances), *pairs))
        elif self.blueprint.manager is ServiceManager.OPENRC:
            lines.append(self._call(how, number, "start_openrc", *(i.service for i in instances)))
        else:
            places = log_pattern(instances), data_pattern(instances)
            lines.append(self._call(how, number, "start_direct", self.blueprint.control, *places, *ports))
        return "\n".join(lines)
