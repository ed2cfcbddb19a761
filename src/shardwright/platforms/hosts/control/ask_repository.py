"""`ask_repository`: finds out which version a host would get from `engine.repository`. Changes nothing.

It fetches the key, reads the index, and tries the installation: one round trip each. The key is used only after its
fingerprint was checked here. A host that has its engine and its pin is not asked.
"""

from __future__ import annotations

import base64
import shlex
from dataclasses import dataclass, replace

from shardwright.engines import VersionRange, engine_of
from shardwright.engines.repositories import oldest_series
from shardwright.errors import PlanError
from shardwright.model.input_limits import KEY_BYTES
from shardwright.model.signing_keys import SigningKeys
from shardwright.platforms.hosts.blueprint.model import Blueprint, PackageSource
from shardwright.platforms.hosts.changes.change_script import explain_failure, repository_scripts
from shardwright.platforms.hosts.changes.plan import engine_fits, packages_for
from shardwright.platforms.hosts.repository.changes import choose, install_from_repository, upstream
from shardwright.platforms.hosts.repository.channel import channel_for, companions, shell_words
from shardwright.platforms.hosts.state.host_questions import script_text
from shardwright.platforms.hosts.state.model import HostState, RepositoryOffer
from shardwright.platforms.hosts.state.offers import OTHER_SOURCE
from shardwright.ports import Shell
from shardwright.spec.model import HostSpec
from shardwright.spec.model.repository import Channel, Repository

ASK_SECONDS = 1800
"""More than the limits of the commands in one function of `repository.sh`."""
SHOWN_VERSIONS = 12


def ask_repository(
    shell: Shell, host: HostSpec, blueprint: Blueprint, state: HostState, *, index_seconds: int = 120
) -> HostState:
    """The state with the repository's offer, or with the reason why there is none.

    `index_seconds` limits the download of the key, and that of the index.

    Raises:
        ObservationError: the host can't be reached.
    """
    source = blueprint.engine.source
    if (
        not isinstance(source, PackageSource)
        or source.repository is None
        or state.repository
        or not _needs_offer(blueprint, state)
    ):
        return state
    try:
        _require_support(source.repository, state)
        return _Inquiry(shell, host, blueprint, state, channel_for(source.repository, state), index_seconds).answer(
            source
        )
    except PlanError as error:
        return replace(state, repository=RepositoryOffer(refusal=(error.code, error.message, error.hint)))


def with_earlier_offer(blueprint: Blueprint, state: HostState, earlier: HostState | None) -> HostState:
    """A new state of the host with the offer that this run already has. So it installs what it has announced."""
    if earlier is None or earlier.repository is None or not _needs_offer(blueprint, state):
        return state
    return replace(state, repository=earlier.repository, coming=earlier.coming, upgrades=earlier.upgrades)


def _needs_offer(blueprint: Blueprint, state: HostState) -> bool:
    """Whether the engine or its pin is not as `engine.repository` says."""
    source = blueprint.engine.source
    if not isinstance(source, PackageSource) or state.uid != 0:
        return False
    packages, fits = packages_for(source, state), engine_fits(blueprint, state)
    return any(install_from_repository(blueprint, state, packages, fits=fits))


def _require_support(repository: Repository, state: HostState) -> None:
    system = state.os_name or state.os_id
    if state.family not in ("debian", "redhat"):
        text = f"engine.repository works with apt and dnf, and {system} has neither"
        raise PlanError("repository-unsupported", text, hint=f"remove engine.repository; or {OTHER_SOURCE}")
    if repository.name and oldest_series(repository.name, state.family, state.os_id) is None:
        text = f"{engine_of(repository.name).title} has no repository for {system}"
        raise PlanError("repository-unsupported", text, hint=f"use Valkey's repository; or {OTHER_SOURCE}")


@dataclass(frozen=True, slots=True)
class _Inquiry:
    shell: Shell
    host: HostSpec
    blueprint: Blueprint
    state: HostState
    channel: Channel
    index_seconds: int

    def answer(self, source: PackageSource) -> HostState:
        packages, keys = packages_for(source, self.state), self._keys()
        words = shell_words(self.channel, keys, self.state.family)
        offered = [row[0] for row in self._rows("version", "repository_versions", *words, packages[0])]
        version = self._version(packages[0], offered)
        others = " ".join(companions(self.blueprint, self.state))
        rows = self._rows("upgrade", "repository_try", *words, version, others, *packages)
        upgrades = tuple((name, old, new) for name, old, new in rows)
        return replace(
            self.state, repository=RepositoryOffer(packages[0], version, keys), coming=version, upgrades=upgrades
        )

    def _keys(self) -> SigningKeys:
        keys, place = self.channel.key, "engine.repository.key"
        if isinstance(keys, str):
            place = keys
            rows = self._rows("key", "repository_key", place, str(KEY_BYTES + 1))
            try:
                keys = SigningKeys.parse(base64.b64decode("".join(row[0] for row in rows)))
            except ValueError as error:
                hint = "correct engine.repository.key"
                raise PlanError("repository-key-unreadable", f"{place} has {error}", hint=hint) from None
        if others := keys.other_than(self.channel.fingerprints):
            raise PlanError(
                "repository-key-differs",
                f"{place} has the key {', '.join(others)}; wanted only {', '.join(self.channel.fingerprints)}",
                hint="ask the publisher whether the key has changed; only then set engine.repository.fingerprint",
            )
        return keys

    def _version(self, package: str, offered: list[str]) -> str:
        wanted, installed = self.blueprint.engine.versions, dict(self.state.packages).get(package, "")
        engine = engine_of(self.blueprint.engine.product)
        supported = [text for text in offered if (one := upstream(text)) and engine.supports(one)]
        version = choose(supported, VersionRange.parse(wanted), installed)
        if not version:
            versions = sorted(filter(None, set(map(upstream, offered))))
            newest = {one.series: str(one) for one in versions}
            found = f"{package} {', '.join([*newest.values()][-SHOWN_VERSIONS:])}" if newest else f"no {package}"
            raise PlanError(
                "engine-not-offered",
                f"{self.channel.url} offers {found} for this host; wanted version {wanted}",
                hint="another engine.version or engine.repository in cluster.yml",
            )
        return version

    def _rows(self, kind: str, function: str, *arguments: str) -> list[list[str]]:
        """Call a function of `repository.sh`, and return the fields of its lines of one kind."""
        call = shlex.join((function, *arguments))
        library = "".join(map(script_text, ("services.sh", "dnf.sh", *repository_scripts(self.state.family))))
        limit = "" if function == "repository_try" else f"fetch_seconds={self.index_seconds}"
        script = f"{library}\n{limit}\n({call}) </dev/null && echo end"
        output = self.shell.read(self.host, script, seconds=ASK_SECONDS)
        if "end" not in output.lines:
            failure = explain_failure(" ".join(output.errors), None)
            raise PlanError(failure.code, failure.seen, hint=failure.hint)
        return [line.split("\t")[1:] for line in output.lines if line.startswith(f"{kind}\t")]
