"""Provides an engine to read snapshots on this machine: a given one, that of the servers' image, or the bundled one.

Only our own pods run the engine of the image. A workstation runs no program that Kubernetes has sent it.
"""

from __future__ import annotations

import os
import platform
import re
import subprocess
import threading
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from pathlib import Path

from shardwright.adapters.scratch import ScratchDirectory
from shardwright.adapters.user_cache import cache_folder
from shardwright.app.session import Session
from shardwright.engines import Version
from shardwright.errors import ApplyError
from shardwright.model.option_words import CHART_MOUNT
from shardwright.model.progress import reporting
from shardwright.model.server_modules import Module
from shardwright.platforms.hosts.bundle.archive import verify_bundle
from shardwright.platforms.hosts.bundle.facts import BundleFacts
from shardwright.platforms.hosts.bundle.lookup import default_facts
from shardwright.spec.model import ClusterSpec

SECONDS = 120.0
COPY_VARIABLE = "SHARDWRIGHT_ENGINE_COPY"
"""Names the directory to which an init container has copied the engine of the servers' image."""
_VERSION = re.compile(rb"^(Redis|Valkey|Server)\b.* v=(\d+\.\d+\.\d+)", re.IGNORECASE)
_OWN_SERVER = "name a valkey-server or redis-server of this machine: --data server=FILE; or use another Linux machine"


@contextmanager
def local_engine(server: Path | None = None) -> Iterator[Path]:
    """Provide the path of the server's binary: `server`, that of `COPY_VARIABLE`, or the bundled one.

    Raises:
        ApplyError: there is no bundled engine, or it does not run here (``local-engine-failed``).
    """
    if server is None and (copy := os.environ.get(COPY_VARIABLE)):
        server = _server_in(Path(copy))
    if server is not None:
        yield server.absolute()
        return
    if platform.system() != "Linux":
        text = f"the bundled engine runs only on Linux; this machine is {platform.system()}"
        raise ApplyError("local-engine-failed", text, hint=_OWN_SERVER)
    facts = default_facts()
    if (kept := _kept_engine(facts)) is not None:
        yield kept
        return
    with ScratchDirectory() as directory:
        yield _install(facts, directory)


def _kept_engine(facts: BundleFacts) -> Path | None:
    """The bundled server in the user's cache; None if there is none, or if programs can't be written or run there."""
    folder = cache_folder("engines", facts.sha256[:32])
    if folder is None:
        return None
    try:
        return _install(facts, folder)
    except ApplyError:
        return None


def _install(facts: BundleFacts, directory: Path) -> Path:
    """Return the server in `directory`. As on a host, it is unpacked unless all its files still have their hashes."""
    target = directory / "engine"
    if not target.exists():
        verify_bundle(Path(facts.archive))
    words = ["sh", "-s", facts.archive, facts.sha256, str(target), str(directory / "current")]
    done = subprocess.run(
        words, input=facts.install_script, capture_output=True, text=True, timeout=SECONDS, check=False
    )
    if done.returncode:
        text = f"the bundled engine does not run on this machine: {done.stderr.strip()}"
        raise ApplyError("local-engine-failed", text, hint=_OWN_SERVER)
    return target / facts.server


class LocalEngine:
    """`local_engine` for several threads. The first one that asks gets it, and it lasts until `held` closes."""

    def __init__(self, server: Path | None, held: ExitStack) -> None:
        self._server, self._held = server, held
        self._lock = threading.Lock()
        self._found: tuple[Path, tuple[str, Version] | None] | None = None

    def get(self) -> tuple[Path, tuple[str, Version] | None]:
        """Return the server's binary, and `engine_of_program`. For errors, see `local_engine`."""
        with self._lock:
            if self._found is None:
                program = self._held.enter_context(local_engine(self._server))
                self._found = program, engine_of_program(program)
            return self._found


def keep_local_engine(session: Session) -> Path:
    """Like `local_engine`, but until the session's stages end. The request then names it, so it is checked only once."""
    program = session.resources.enter_context(local_engine(session.request.server or image_engine(session)))
    session.request = replace(session.request, server=program)
    return program


def in_chart_pod(session: Session) -> bool:
    """Whether this run is in the pod of the reconciler, or of one of its jobs."""
    return "KUBERNETES_SERVICE_HOST" in os.environ and session.environment.path.is_relative_to(CHART_MOUNT)


def image_engine(session: Session) -> Path | None:
    """In a pod of the chart, fetch the server of the servers' image for this session. Warns if that fails."""
    if not in_chart_pod(session):
        return None
    from shardwright.platforms.kubernetes.control.images.image_engine import (
        fetch_engine,  # hosts don't need these imports
    )
    from shardwright.platforms.kubernetes.control.platform import KubernetesPlatform
    from shardwright.platforms.kubernetes.pod_names import declared_seats, set_name

    pods, spec = session.platform, session.environment.spec
    if not isinstance(pods, KubernetesPlatform):
        return None
    directory = session.resources.enter_context(ScratchDirectory())
    template = pods.pod_template(set_name(spec.name, declared_seats(spec)[0].shard))
    try:
        with reporting(session.progress, "copy the engine of the servers' image"):
            fetch_engine(pods.api, pods.clock, spec, template, directory)
    except ApplyError as error:  # the bundled engine may do
        session.warn(f"{error.message} [{error.code}]\n  hint: {error.hint}")
        return None
    if (server := _server_in(directory)) is None:
        session.warn("the server of the servers' image does not run outside it [local-engine-failed]")
    return server


def _server_in(copy: Path) -> Path | None:
    """The server in a copy of an image's engine, if it runs here. A script that starts another program does not."""
    return next((server for server in copy.glob("bin/*-server") if engine_of_program(server)), None)


def local_modules(spec: ClusterSpec, program: Path) -> tuple[Module, ...]:
    """Return the modules of `cluster.yml` that this machine has for the server `program`, with their paths here.

    A backup names its modules, too. But a file that somebody else may have written must not choose code to run.
    """
    modules = []
    for module in spec.modules:
        of_image = f"{program.parent.parent}/modules{module.path}"
        path = of_image if os.path.isfile(of_image) else module.local
        if os.path.isfile(path):
            modules.append(replace(module, path=path, local=path))
    return tuple(modules)


def engine_of_program(program: Path) -> tuple[str, Version] | None:
    """Return the product and version of a server's binary; None if it does not tell them."""
    try:
        words = [str(program), "--version"]
        output = subprocess.run(words, stdin=subprocess.DEVNULL, capture_output=True, timeout=SECONDS, check=False)
    except OSError, subprocess.TimeoutExpired:
        return None
    found = _VERSION.match(output.stdout)
    return ("redis" if found[1] == b"Redis" else "valkey", Version.parse(found[2].decode())) if found else None
