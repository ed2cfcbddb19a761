"""`engine.repository`: the rules between its fields, and its value."""

from __future__ import annotations

from shardwright.engines import VersionRange
from shardwright.engines.repositories import MAKERS, Layout
from shardwright.model.input_limits import KEY_BYTES
from shardwright.model.signing_keys import SigningKeys
from shardwright.spec.checks.draft import Draft
from shardwright.spec.checks.security import local_path
from shardwright.spec.local_files.regular_files import read_regular
from shardwright.spec.model.repository import Channel, Repository
from shardwright.spec.schema.document import EngineSection
from shardwright.spec.schema.repository import RepositorySection

_AT = ("engine", "repository")


def repository_of(draft: Draft) -> Repository | None:
    """The repository of the engine; None if there is none. Adds its problems to `draft`."""
    engine = draft.get("engine", EngineSection)
    if engine is None or engine.repository is None or not _applies(draft, engine, engine.repository):
        return None
    section = engine.repository
    _require_fields(draft, section)
    keys = _local_keys(draft, section)
    maker = MAKERS.get(section.name)
    site = section.url or (maker.site if maker else "")
    series = _series(engine.version)

    def channel(layout: Layout | None, suite: str = "", component: str = "") -> Channel:
        url = f"{site}/{layout.path}" if layout else site
        key = section.key or (f"{site}/{layout.key}" if layout else "")
        fingerprints = tuple(section.fingerprint) or (layout.fingerprints if layout else ())
        if series:
            url, key, suite, component = (text.replace("{series}", series) for text in (url, key, suite, component))
        return Channel(url, keys or key, fingerprints, suite, component)

    suite = section.suite or (maker.apt.suite if maker else "") or "{codename}"
    component = "" if suite.endswith("/") else section.component or "main"
    apt, dnf = channel(maker.apt if maker else None, suite, component), channel(maker.dnf if maker else None)
    if "{series}" in f"{apt.url} {apt.key} {apt.suite} {apt.component}":
        found = f"{engine.version}, and a repository for each series"
        draft.refuse("repository-needs-series", ("engine", "version"), found, "one series", 'such as  version: "8.1"')
    if keys and (pinned := (*apt.fingerprints, *dnf.fingerprints)) and (others := keys.other_than(pinned)):
        found, hint = f"a file with the key {', '.join(others)}", "get the key and its fingerprint from the publisher"
        draft.refuse("repository-key-differs", (*_AT, "key"), found, f"only {', '.join(dict.fromkeys(pinned))}", hint)
    return Repository(section.name, apt, dnf)


def _applies(draft: Draft, engine: EngineSection, section: RepositorySection) -> bool:
    """Whether the rest of the file allows this repository."""
    if draft.on_kubernetes:
        hint = "the image holds the engine: kubernetes.image"
        draft.refuse("not-on-kubernetes", _AT, "repository", "none with platform: kubernetes", hint, key=True)
    elif engine.product == "bundled":
        draft.refuse("repository-conflict", _AT, "a repository, and product bundled", "product redis or valkey")
    elif section.name not in ("", engine.product):
        found = f"the repository of {section.name}, and product {engine.product}"
        draft.refuse("repository-conflict", _AT, found, f"the repository {engine.product}")
    elif sources := sorted(engine.model_fields_set & {"bundle", "program"}):
        draft.refuse("repository-conflict", _AT, f"a repository, and engine.{sources[0]}", "one of them")
    elif engine.suite:
        hint = "remove engine.suite; a suite of the repository goes into engine.repository.suite"
        draft.refuse("repository-conflict", _AT, "a repository, and engine.suite", "one of them", hint)
    elif section.component and section.suite.endswith("/"):
        found = "a component, and a suite that ends in /"
        draft.refuse("repository-conflict", (*_AT, "component"), found, "none: a flat repository has no components")
    else:
        return True
    return False


def _require_fields(draft: Draft, section: RepositorySection) -> None:
    needed = {"url": section.url, "key": section.key, "fingerprint": section.fingerprint}
    if not section.name and (missing := [name for name, value in needed.items() if not value]):
        hint = "write  repository: {url: URL, key: URL or PATH, fingerprint: HEX}, or the name redis or valkey"
        draft.refuse("field-missing", _AT, f"no {' and no '.join(missing)}", "url, key and fingerprint", hint)


def _local_keys(draft: Draft, section: RepositorySection) -> SigningKeys | None:
    if not section.key or "://" in section.key:
        return None
    path = local_path(draft, section.key)
    try:
        return SigningKeys.parse(read_regular(path, KEY_BYTES)[0])
    except (OSError, ValueError) as error:
        reason = error.strerror if isinstance(error, OSError) else error
        draft.refuse("repository-key-unreadable", (*_AT, "key"), f"{path}: {reason}", "an OpenPGP public key")
        return None


def _series(version: str) -> str:
    """The series of a range, such as ``8.1``; empty if it has several."""
    wanted = VersionRange.parse(version)
    major, minor = wanted.low.series
    return "" if wanted.touches((major, minor + 1)) else f"{major}.{minor}"
