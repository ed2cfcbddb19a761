"""Builds a bundle from Debian's signed packages: server, client, tools, and the libraries and loader that they need.

It works on the control machine, in a temporary directory, and installs nothing there.

Only the executables are changed. Their library path becomes ``$ORIGIN/../lib``, and the field for the loader's path is
made long enough for any prefix, because each host writes its own path into it. So one bundle works with every prefix.
The libraries stay identical to Debian's.
"""

from __future__ import annotations

import importlib.util
import os
import platform
import re
import shlex
import shutil
import subprocess
import sys
import sysconfig
import tempfile
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Protocol

from shardwright.engines.product import ENGINES, Engine, identify_binary
from shardwright.engines.version import Version, VersionRange
from shardwright.errors import ApplyError
from shardwright.platforms.hosts.bundle.apt import DEB_ARCH, KEYRING, Apt, Mirrors, own_mirrors
from shardwright.platforms.hosts.bundle.archive import describe, sha256_of, verify_bundle, write_bundle
from shardwright.platforms.hosts.bundle.elf import Elf, is_elf, read_elf
from shardwright.platforms.hosts.bundle.manifest import (
    SHELL,
    VALKEY_REPOSITORY,
    Interpreter,
    Manifest,
    Signature,
    SourcePackage,
)
from shardwright.platforms.hosts.bundle.valkey_repository import ValkeyPackages, open_repository

DEFAULT_SUITES = ("stable", "stable-backports")
"""The suites to try, in this order. The first one that has a fitting version is used."""
_TOOLS = '"patchelf>=0.17,<1" "python-debian>=1,<2"'
"""The extra ``bundle`` of pyproject.toml. Hints can't name that: on an index, our name could be a stranger's."""
_ROOM = 240
_MAX_ROUNDS = 12
_LIBRARIES = ("lib", "zlib", "gcc-")
"""Prefixes of the names of packages that contain libraries, or a licence that several of them share."""


@dataclass(frozen=True, slots=True)
class BuildRequest:
    """What to build, and where the packages come from.

    Attributes:
        product: ``valkey`` or ``redis``.
        suite: a Debian suite, such as ``trixie``, ``bookworm-backports`` or ``sid``; None tries stable and its
            backports.
        version: range of accepted server versions.
        arch: ``x86_64`` or ``aarch64``. A server for another architecture than this machine's is built but not run.
        prefix: the directory in which hosts install the bundle; only its length matters.
        mirror: address of Debian's archive; None takes the one from this machine's apt sources.
        security_mirror: address of the security archive; used together with `mirror`.
        keyring: keys whose signatures are accepted.
        allow_expired: accept a signed Release file that has expired, for snapshots of the archive. The manifest records
            this.
        with_shell: add busybox, which a container image needs.
        allocator: what the server reported on a machine that could run it. With it, a machine that can't run the
            server builds the same bundle.
        repository: ``valkey`` or the URL of a mirror of it, to take the server from its makers. `suite` has the libraries.
    """

    product: str = "valkey"
    suite: str | None = None
    version: str = "any"
    arch: str = platform.machine().replace("arm64", "aarch64")
    prefix: str = "/opt/shardwright"
    mirror: str | None = None
    security_mirror: str | None = None
    keyring: Path = KEYRING
    allow_expired: bool = False
    with_shell: bool = False
    allocator: str = ""
    repository: str | None = None

    @property
    def mirrors(self) -> Mirrors:
        """The mirrors to download from."""
        return Mirrors(self.mirror.rstrip("/"), self.security_mirror) if self.mirror is not None else own_mirrors()


class Packages(Protocol):
    """A source of packages."""

    def download(self, *packages: str) -> list[Path]:
        """Download packages (``name`` or ``name=version``) and verify them."""
        ...

    def origin(self, package: str, version: str) -> tuple[str, str]:
        """Where this version of a package comes from, such as ``Debian trixie``, and its expected sha256."""
        ...

    def signatures(self) -> Sequence[Signature]:
        """The signatures that were verified."""
        ...


def build_bundle(output: Path, request: BuildRequest, packages: Packages | None = None) -> Path:
    """Build a bundle from Debian's packages and verify it.

    Args:
        output: path of the archive; for a directory, the archive is created in it and named after the bundle.
        request: what to build.
        packages: source of the packages, instead of the archive that `request` names.

    Returns:
        The path of the archive.

    Raises:
        ApplyError: codes ``bundle-...``: for example no apt, no mirror, unsigned, expired, no fitting version, no
            patchelf.
    """
    if request.product not in ("valkey", "redis"):
        raise ApplyError("bundle-product", f"product {request.product}", hint="valkey or redis")
    if request.repository and request.product != "valkey":
        text = f"--repository has only Valkey, but the product is {request.product}"
        raise ApplyError("bundle-product", text, hint="take Redis from Debian, without that option")
    if request.arch not in DEB_ARCH:
        raise ApplyError("bundle-arch", f"architecture {request.arch}", hint=f"one of {', '.join(DEB_ARCH)}")
    with tempfile.TemporaryDirectory(prefix="shardwright-bundle-") as directory:
        manifest, contents = _Build(request, Path(directory)).run(packages)
        target = output / f"{manifest.directory}-{manifest.arch}.tar.gz" if output.is_dir() else output
        write_bundle(manifest, contents, target)
    verify_bundle(target)
    return target


@dataclass(frozen=True, slots=True)
class _Deb:
    name: str
    version: str
    path: Path
    root: Path
    depends: tuple[str, ...]


class _Build:
    """One build in one directory."""

    def __init__(self, request: BuildRequest, directory: Path) -> None:
        self.request = request
        self.directory = directory
        self.engine: Engine = ENGINES[request.product]
        self.patchelf = _patchelf()
        if importlib.util.find_spec("debian") is None:
            raise ApplyError("bundle-no-tool", "python-debian is not installed here", hint=_install_tools())
        self.debs: list[_Deb] = []

    def run(self, packages: Packages | None) -> tuple[Manifest, dict[str, bytes]]:
        """The manifest, and the content of every file by path."""
        wanted: tuple[str, ...] = (self.engine.server, f"{self.request.product}-tools")
        if packages is None:
            packages, wanted = self._chosen()
        for path in packages.download(*wanted):
            self._unpack(path)
        programs = self._programs() | self._shell(packages)
        libraries, loader = self._closure(packages, programs)
        contents = {f"lib/{name}": path.read_bytes() for name, path in libraries.items()}
        interpreters, links = [], []
        stems: dict[Path, str] = {}
        for name, path in programs.items():
            if path in stems:
                links.append((f"bin/{name}", stems[path]))
                continue
            stems[path] = name
            data = self._patched(path)
            contents[f"bin/{name}"] = data
            place = read_elf(data).interpreter
            assert place is not None
            interpreters.append(Interpreter(f"bin/{name}", place[0], place[1]))
        used = self._used([*libraries.values(), *programs.values()])
        licences = {f"licences/{d.name}.copyright": self._copyright(d) for d in used}
        contents |= licences
        self._check_length(loader, min(i.size for i in interpreters))
        return self._manifest(packages, contents, interpreters, links, loader, used), contents

    def _chosen(self) -> tuple[Packages, tuple[str, ...]]:
        """The apt for the first suite that has a fitting version, and the packages to download from it."""
        request = self.request
        mirrors = request.mirrors
        wanted = VersionRange.parse(request.version)
        seen = []
        default_suites = DEFAULT_SUITES[:1] if request.repository else DEFAULT_SUITES
        for suite in (request.suite,) if request.suite else default_suites:
            root = self.directory / "apt" / suite
            root.mkdir(parents=True)
            apt = Apt(root, mirrors, suite, request.arch, request.keyring, request.allow_expired)
            source: Apt | ValkeyPackages = apt
            if request.repository:
                source = open_repository(request.repository, wanted, apt)
            else:
                apt.update()
            offered = source.versions(self.engine.server)
            for version in offered:
                if wanted.contains(Version.parse(version)):
                    return source, (f"{self.engine.server}={version}", f"{request.product}-tools={version}")
            seen.append(f"{VALKEY_REPOSITORY if request.repository else suite} has {', '.join(offered) or 'none'}")
        raise ApplyError(
            "bundle-no-version",
            f"no {self.engine.title} {wanted} for {request.arch}: {'; '.join(seen)}",
            hint="another --version" if request.repository else "another --suite (sid has the newest) or --version",
        )

    def _unpack(self, path: Path) -> _Deb:
        from debian.debfile import DebFile

        with DebFile(str(path)) as file:
            fields = file.debcontrol()
            root = self.directory / "roots" / fields["Package"]
            # The default filter refuses absolute links. apt has checked the package against the signed index.
            file.data.tgz().extractall(root, filter="tar")
        depends = fields.get("Depends", "").split(",")
        names = tuple(re.split(r"[\s(:|]", part.strip())[0] for part in depends if part.strip())
        deb = _Deb(fields["Package"], fields["Version"], path, root, names)
        self.debs.append(deb)
        return deb

    def _programs(self) -> dict[str, Path]:
        """The file of each program, by name, the server first. Several names may share one file."""
        engine = self.engine
        found: dict[str, Path] = {}
        merged = {p.name: p for deb in self.debs for p in (deb.root / "usr/bin").glob("*")}
        kept: list[tuple[bytes, Path]] = []
        for name in (engine.server, engine.cli, engine.benchmark, *engine.check_tools):
            path = merged.get(name)
            if path is None:
                raise ApplyError("bundle-incomplete", f"{name} is not in Debian's packages", hint="another --suite")
            while path.is_symlink():
                path = merged[os.path.basename(os.readlink(path))]
            data = path.read_bytes()
            same = next((other for content, other in kept if content == data), path)
            kept.append((data, same))
            found[name] = same
        return found

    def _shell(self, packages: Packages) -> dict[str, Path]:
        """Busybox by its name, if it is wanted. Debian 12 has it in /bin, later ones in /usr/bin."""
        if not self.request.with_shell:
            return {}
        root = self._unpack(packages.download("busybox")[0]).root
        return {os.path.basename(SHELL): root / "usr" / SHELL if (root / "usr" / SHELL).exists() else root / SHELL}

    def _closure(self, packages: Packages, programs: dict[str, Path]) -> tuple[dict[str, Path], str]:
        """All libraries that the programs need, by soname, and the loader's name. Downloads missing packages."""
        elves = [read_elf(path.read_bytes()) for path in set(programs.values())]
        loader = os.path.basename(elves[0].interpreter[2]) if elves[0].interpreter else ""
        for _ in range(_MAX_ROUNDS):
            found, missing = self._resolve({loader, *(n for e in elves for n in e.needed)})
            if not missing:
                return found, loader
            names = {d.name for d in self.debs}
            further = sorted({n for d in self.debs for n in d.depends if n.startswith(_LIBRARIES) and n not in names})
            if not further:
                break
            for path in packages.download(*further):
                self._unpack(path)
        raise ApplyError("bundle-incomplete", f"no package has {', '.join(sorted(missing))}", hint="another --suite")

    def _resolve(self, wanted: set[str]) -> tuple[dict[str, Path], set[str]]:
        available = self._libraries()
        found: dict[str, Path] = {}
        missing: set[str] = set()
        queue = sorted(wanted)
        while queue:
            name = queue.pop()
            if name in found or name in missing:
                continue
            if (path := available.get(name)) is None:
                missing.add(name)
                continue
            found[name] = path
            queue += read_elf(path.read_bytes()).needed
        return found, missing

    def _libraries(self) -> dict[str, Path]:
        """The libraries in the unpacked packages, by soname."""
        found: dict[str, Path] = {}
        for deb in self.debs:
            for path in sorted(deb.root.rglob("*.so*")):
                if (
                    not path.is_file()
                    or path.is_symlink()
                    or re.search(r"/(engines-3|ossl-modules|gconv|audit)/", str(path))
                ):
                    continue
                with path.open("rb") as file:
                    if not is_elf(file.read(6)):
                        continue
                elf: Elf = read_elf(path.read_bytes())
                found.setdefault(elf.soname or path.name, path)
        return found

    def _patched(self, path: Path) -> bytes:
        copy = self.directory / "patched"
        shutil.copyfile(path, copy)
        copy.chmod(0o755)
        room = "/" + "shardwright-writes-its-own-place-here/".ljust(_ROOM - 2, "x")
        _run(self.patchelf, "--set-interpreter", room, str(copy))
        _run(self.patchelf, "--force-rpath", "--set-rpath", "$ORIGIN/../lib", str(copy))
        return copy.read_bytes()

    def _used(self, paths: list[Path]) -> list[_Deb]:
        """The packages that files were taken from, sorted by name."""
        used = {d.name: d for d in self.debs for p in paths if p.is_relative_to(d.root)}
        return [used[name] for name in sorted(used)]

    def _copyright(self, deb: _Deb) -> bytes:
        """The package's copyright file. Packages from one source may link to the directory of another package."""
        directory = deb.root / "usr/share/doc" / deb.name
        if directory.is_symlink():
            shared = os.path.basename(os.readlink(directory))
            directory = next((d.root / "usr/share/doc" / shared for d in self.debs if d.name == shared), directory)
        try:
            return (directory / "copyright").read_bytes()
        except OSError:
            raise ApplyError("bundle-incomplete", f"{deb.name} has no copyright file", hint="another --suite") from None

    def _check_length(self, loader: str, room: int) -> None:
        longest = f"{self.request.prefix}/{self.request.product}-00.00.00-00000000/lib/{loader}"
        if len(longest) >= room:
            found = f"prefix of {len(self.request.prefix)} characters"
            raise ApplyError(
                "bundle-prefix-long", found, hint=f"at most {room - 1 - len(longest) + len(self.request.prefix)}"
            )

    def _manifest(
        self,
        packages: Packages,
        contents: dict[str, bytes],
        interpreters: list[Interpreter],
        links: list[tuple[str, str]],
        loader: str,
        used: list[_Deb],
    ) -> Manifest:
        server = contents[f"bin/{self.engine.server}"]
        version, allocator, checked = self._said(contents, loader)
        needed = read_elf(server).needed
        return Manifest(
            name=self.request.product,
            product=self.request.product,
            version=version,
            arch=read_elf(server).machine,
            min_glibc="any",
            server=f"bin/{self.engine.server}",
            loader=f"lib/{loader}",
            tls=any("libssl" in name for name in needed),
            systemd=any("libsystemd" in name for name in needed),
            allocator=allocator,
            checked=checked,
            files=tuple(describe(p, d, 0o755 if _runs(p) else 0o644) for p, d in sorted(contents.items())),
            links=tuple(sorted(links)),
            interpreters=tuple(interpreters),
            packages=tuple(self._source(packages, d) for d in used),
            signatures=tuple(packages.signatures()),
            licences=tuple(f"licences/{d.name}.copyright" for d in used),
        )

    def _source(self, packages: Packages, deb: _Deb) -> SourcePackage:
        """A package with its hash, which is compared with the signed lists once more."""
        origin, promised = packages.origin(deb.name, deb.version)
        sha = sha256_of(deb.path)
        if sha != promised:
            found = f"{deb.name} {deb.version}: sha256 {sha}, the signed list says {promised or 'nothing'}"
            raise ApplyError("bundle-unsigned", found, hint="another --mirror")
        return SourcePackage(deb.name, deb.version, sha, origin)

    def _said(self, contents: dict[str, bytes], loader: str) -> tuple[str, str, bool]:
        """The server's version and allocator, and whether the server was run to find them out.

        If this machine can't run it, the version comes from the package, and the allocator from the request.
        """
        packaged = next(d for d in self.debs if d.name == self.engine.server)
        if (platform.system(), platform.machine()) != ("Linux", self.request.arch):
            allocator_seen = self.request.allocator
            return str(Version.parse(packaged.version)), allocator_seen or "unknown", bool(allocator_seen)
        root = self.directory / "trial"
        for path, data in contents.items():
            target = root / path
            target.parent.mkdir(parents=True, exist_ok=True)
            target.write_bytes(data)
            target.chmod(0o755)
        output = _run(str(root / "lib" / loader), str(root / "bin" / self.engine.server), "--version")
        product, version = identify_binary(output)
        if product != self.request.product:
            raise ApplyError("bundle-other-product", f"the server says: {output.strip()}", hint="another --suite")
        allocator = re.search(r"malloc=(\S+)", output)
        return str(version), allocator[1] if allocator else "unknown", True


def _runs(path: str) -> bool:
    return path.startswith("bin/") or os.path.basename(path).startswith("ld-")


def _install_tools() -> str:
    """The command that installs the tools beside shardwright. Environments that uv made have no pip."""
    if Path(sys.prefix, "pipx_metadata.json").exists():
        return f"pipx inject {shlex.quote(Path(sys.prefix).name)} {_TOOLS}"
    python = shlex.quote(sys.executable)
    if importlib.util.find_spec("pip") is None:
        return f"uv pip install --python {python} {_TOOLS}"
    return f"{python} -m pip install {_TOOLS}"


def _patchelf() -> str:
    """The path of patchelf: from the PyPI package, or else from the search path."""
    own = Path(sysconfig.get_path("scripts")) / "patchelf"
    found = str(own) if own.is_file() else shutil.which("patchelf")
    if found is None:
        raise ApplyError("bundle-no-patchelf", "patchelf is not installed here", hint=_install_tools())
    return found


def _run(*command: str) -> str:
    try:
        done = subprocess.run(command, capture_output=True, text=True, timeout=120, check=False)
    except FileNotFoundError, PermissionError:  # the second, if PATH has a directory that can't be entered
        raise ApplyError(
            "bundle-no-tool", f"{command[0]} is not installed here", hint=f"install {command[0]}"
        ) from None
    if done.returncode != 0:
        said = (done.stdout + done.stderr).strip()[-400:]
        raise ApplyError("bundle-tool-failed", f"{' '.join(command)}: {said}", hint="report it with this message")
    return done.stdout
