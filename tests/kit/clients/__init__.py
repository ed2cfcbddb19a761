"""Client libraries of five languages, each with a small program that uses it as an application does.

A program reads the output of ``shardwright connect --json --password`` on stdin, and sets no option but addresses,
login and CA. Its arguments are a library, a verb and keys. It prints the value of each key:

    write     sets each key to the library's name, then reads it
    read      reads from the primaries
    replica   reads from the replicas, with the library's option for that

With the verb ``serve``, it holds many clients and takes requests on stdin: see `application.py`. `judge.py` builds on that.

Libraries are installed once, in the user's cache. If a tool is missing or a download fails, the test is skipped with the
reason.
"""

from __future__ import annotations

import fcntl
import hashlib
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

import pytest
from tests.kit.engines.releases import CACHE

from shardwright.errors import ApplyError
from shardwright.platforms.hosts.bundle.apt import Apt, own_mirrors

HERE = Path(__file__).parent
NPM_PACKAGES = {"ioredis": "ioredis@6.2.0", "node-redis": "redis@6.4.0"}
CELERY = "celery==5.7.0 kombu==5.7.0 redis==8.2.1"
RUBY_SUITE = "trixie"
"""The Debian release whose gems are used: redis-client 0.22 and redis-cluster-client 0.10."""
RUBY_PACKAGES = ("ruby-redis-client", "ruby-redis-cluster-client", "ruby-connection-pool")
INSTALL_LIMIT = 900


@dataclass(frozen=True)
class Language:
    """The tools and source files of a program, how to install it in a directory, and its command line there."""

    tools: tuple[str, ...]
    sources: tuple[str, ...]
    install: Callable[[Path], None]
    command: Callable[[Path], list[str]]
    versions: str = ""


def _download(directory: Path, *words: str) -> None:
    done = subprocess.run(words, cwd=directory, capture_output=True, text=True, timeout=INSTALL_LIMIT, check=False)
    if done.returncode:
        pytest.skip(f"{words[0]} could not download the libraries: {(done.stdout + done.stderr)[-300:]}")


def _build(directory: Path, *words: str) -> None:
    subprocess.run(words, cwd=directory, timeout=INSTALL_LIMIT, check=True)


def _node(packages: str, source: str = "client.js") -> Language:
    def install(directory: Path) -> None:
        _download(directory, "npm", "install", "--prefix", ".", "--ignore-scripts", "--no-audit", *packages.split())

    return Language(("node", "npm"), (source,), install, lambda at: ["node", f"{at}/{source}"], packages)


def _install_celery(directory: Path) -> None:
    _download(directory, sys.executable, "-m", "pip", "install", "--quiet", "--target", ".", *CELERY.split())


def _install_go(directory: Path) -> None:
    _download(directory, "go", "mod", "tidy")
    _build(directory, "go", "build", "-buildvcs=false", "-o", "client", ".")


def _install_ruby(directory: Path) -> None:
    with tempfile.TemporaryDirectory() as lists:
        try:
            apt = Apt(Path(lists), own_mirrors(), RUBY_SUITE, "x86_64", allow_expired=True)
            apt.update()
            packages = apt.download(*RUBY_PACKAGES)
        except ApplyError as error:
            pytest.skip(f"no gems of Debian's {RUBY_SUITE} here: {error.message[:200]}")
        for package in packages:
            _build(directory, "dpkg-deb", "--extract", str(package), ".")


def _ruby(directory: Path) -> list[str]:
    gems = (f"-I{path}" for path in directory.glob("usr/share/rubygems-integration/all/gems/*/lib"))
    return ["ruby", *gems, f"{directory}/client.rb"]


def _java(lettuce: str) -> Language:
    classes = ("Client.java", "WithJedis.java", "WithLettuce.java")

    def install(directory: Path) -> None:
        options = ("--batch-mode", "--quiet", f"-Dlettuce={lettuce}", "-DoutputDirectory=lib")
        _download(directory, "mvn", *options, "dependency:copy-dependencies")
        _build(directory, "javac", "--release=25", "-cp", "lib/*", *classes)

    def command(directory: Path) -> list[str]:
        return [
            "java",
            "-XX:TieredStopAtLevel=1",
            "-XX:+UseSerialGC",
            "-cp",
            f"{directory}:{directory}/lib/*",
            "Client",
        ]

    sources = tuple(f"java/{name}" for name in ("pom.xml", *classes))
    return Language(("java", "javac", "mvn"), sources, install, command, lettuce)


_GO_SOURCES = ("go/go.mod", "go/main.go", "go/go_redis.go", "go/valkey_go.go")
_GO = Language(("go",), _GO_SOURCES, _install_go, lambda at: [f"{at}/client"])
_JAVA = _java("7.0.0.RELEASE")
LIBRARIES = {
    "redis-py": Language((), ("client.py",), lambda _: None, lambda at: [sys.executable, f"{at}/client.py"]),
    **{name: _node(package) for name, package in NPM_PACKAGES.items()},
    "go-redis": _GO,
    "valkey-go": _GO,
    "jedis": _JAVA,
    "lettuce": _JAVA,
    "lettuce-6": _java("6.6.0.RELEASE"),
    "redis-client": Language(("ruby", "dpkg-deb"), ("client.rb",), _install_ruby, _ruby, RUBY_SUITE),
}
IN_EVERY_RUN = ("redis-py", "ioredis")
"""The others are tested with ``--long``."""
JOB_QUEUES = {
    "celery": Language((), ("jobs.py",), _install_celery, lambda at: [sys.executable, f"{at}/jobs.py"], CELERY),
    "bullmq": _node(f"bullmq@6.9.0 {NPM_PACKAGES['ioredis']}", "jobs.js"),
}
"""The programs of `tests.kit.traffic.workers`."""


def program(library: str) -> list[str]:
    """The command line of a library's program, without verb and keys. Installs it if the cache lacks it."""
    language = (LIBRARIES | JOB_QUEUES)[library]
    if missing := [tool for tool in language.tools if not shutil.which(tool)]:
        pytest.skip(f"{library} needs {', '.join(missing)}")
    sources = [HERE / name for name in language.sources]
    digest = hashlib.sha256(b"".join((language.versions.encode(), *(file.read_bytes() for file in sources))))
    directory = CACHE / "clients" / digest.hexdigest()[:16]
    directory.mkdir(parents=True, exist_ok=True)
    with (directory / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (directory / "installed").exists():
            for file in sources:
                shutil.copy(file, directory)
            language.install(directory)
            (directory / "installed").touch()
    return [*language.command(directory), library]
