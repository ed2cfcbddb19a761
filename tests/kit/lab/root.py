"""Builds the cached file systems for hosts: a debootstrap root, and a seed layer on top of it.

Their names have a hash of everything that they are built from. They get this name only when they are complete, so a
killed build leaves only an unused directory. The seed is a separate layer because it changes often. Neither has an
engine: the tests install one.
"""

from __future__ import annotations

import hashlib
import json
import os
import shutil
from collections.abc import Callable
from dataclasses import asdict, dataclass
from pathlib import Path

from tests.kit.lab import sources
from tests.kit.lab.added_layers import ADDED_LAYERS
from tests.kit.lab.common import TOOLS, apt_install, cache_dir, install_missing, locked, run
from tests.kit.lab.seed import SEED_SCRIPT, seed_files

SUITES = ("bookworm", "trixie", *ADDED_LAYERS)
BASE_PACKAGES = "systemd,systemd-sysv,dbus,openssh-server,python3-minimal,iproute2,ca-certificates,sudo,procps,netbase"
DEBOOTSTRAP_RECIPE = 1

# If the process that started a build ends or is killed, the build ends, too, and its mounts disappear.
ISOLATED = ["setpriv", "--pdeathsig", "KILL", "unshare", "--mount", "--pid", "--fork", "--kill-child"]


@dataclass(frozen=True)
class Layers:
    """The read-only directories under a host's overlay, topmost first."""

    seed: Path
    root: Path
    added: tuple[Path, ...] = ()

    def paths(self) -> list[str]:
        """The layers in the order for overlayfs' lowerdir."""
        return [*map(str, self.added), str(self.seed), str(self.root)]


def ssh_key() -> Path:
    """The private ssh key for all lab hosts. It is created on first use, with the public key next to it."""
    key = cache_dir() / "ssh" / "id_ed25519"
    with locked(cache_dir() / "ssh.lock"):
        if not key.exists():
            key.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
            run("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-C", "shardwright-lab", "-f", key)
    return key


def ensure_layers(suite: str = "bookworm", say: Callable[[str], None] = lambda text: None) -> Layers:
    """The cached layers of a Debian suite. If they are missing, they are built, which takes one to two minutes."""
    if suite in ADDED_LAYERS:
        return _with_added_layer(suite, say)
    cache = cache_dir()
    install_missing(TOOLS, say)
    with locked(cache / f"build-{suite}.lock", limit=1800):
        archive = sources.debian_archive()
        if not archive.keyring.exists():
            apt_install("debian-archive-keyring")
        root = cache / f"root-{suite}-{_digest(DEBOOTSTRAP_RECIPE, suite, BASE_PACKAGES, asdict(archive))}"
        if not root.exists():
            say(f"debootstrap of {suite} (about a minute, once)")
            _build_root(suite, archive, root)
        files = seed_files(archive, suite, root, ssh_key().with_suffix(".pub").read_text())
        seed = cache / f"seed-{suite}-{_digest(root.name, SEED_SCRIPT, files)}"
        if not seed.exists():
            say(f"seed layer for {suite} (about half a minute, once)")
            _build_layer([str(root)], files, SEED_SCRIPT, archive.keyring, seed)
    return Layers(seed, root)


def _with_added_layer(suite: str, say: Callable[[str], None]) -> Layers:
    base, recipe = ADDED_LAYERS[suite]
    below = ensure_layers(base, say)
    layer = cache_dir() / f"seed-{suite}-{_digest(below.paths(), recipe)}"
    with locked(cache_dir() / f"build-{suite}.lock", limit=1800):
        if not layer.exists():
            say(f"layer for {suite} (once)")
            _build_layer(below.paths(), {}, recipe, sources.debian_archive().keyring, layer)
    return Layers(below.seed, below.root, (layer, *below.added))


def _digest(*recipe: object) -> str:
    text = json.dumps(recipe, sort_keys=True, default=str)
    return hashlib.sha256(text.encode()).hexdigest()[:12]


def _fresh(final: Path) -> Path:
    """Create an empty directory for a build. Deletes the remains of killed builds."""
    for left in final.parent.glob(f"{final.name}.building*"):
        shutil.rmtree(left)
    work = final.with_name(f"{final.name}.building")
    work.mkdir(parents=True)
    return work


def _build_root(suite: str, archive: sources.Archive, final: Path) -> None:
    work = _fresh(final)
    settings = dict(line[:-2].split(' "', 1) for line in sources.apt_settings().splitlines())
    env = dict(os.environ)
    for scheme in ("http", "https"):
        if f"Acquire::{scheme}::Proxy" in settings:
            env[f"{scheme}_proxy"] = settings[f"Acquire::{scheme}::Proxy"]
    where = [archive.mirror] if archive.mirror else []
    options = ["--variant=minbase", f"--include={BASE_PACKAGES}", f"--keyring={archive.keyring}"]
    run(*ISOLATED, "--mount-proc", "debootstrap", *options, suite, work, *where, timeout=1500, env=env)
    for pattern in ("etc/ssh/ssh_host_*", "var/cache/apt/archives/*.deb", "etc/machine-id", "etc/hostname"):
        for file in work.glob(pattern):
            file.unlink()
    (work / "etc/machine-id").write_text("")
    work.rename(final)


def _build_layer(below: list[str], files: dict[str, tuple[int, str]], recipe: str, keyring: Path, final: Path) -> None:
    work = _fresh(final)
    for name in ("upper", "work", "merged", "files"):
        (work / name).mkdir()
    merged = work / "merged"
    script = [
        f"mount -t overlay overlay -o lowerdir={':'.join(below)},upperdir={work}/upper,workdir={work}/work {merged}",
        f"mount -t proc proc {merged}/proc",
        f"mount --rbind /dev {merged}/dev",
        f"mount -t tmpfs tmpfs {merged}/run",
        f"[ -e {merged}{keyring} ] || install -D -m 644 {keyring} {merged}{keyring}",
        f"rm -f {merged}/etc/resolv.conf",
        f"cp -L /etc/resolv.conf {merged}/etc/resolv.conf",
    ]
    for number, (target, (mode, text)) in enumerate(sorted(files.items())):
        (work / "files" / str(number)).write_text(text)
        script.append(f"install -D -m {mode:o} {work}/files/{number} {merged}{target}")
    script.append(f"chroot {merged} /bin/sh -e <<'SEED'\n{recipe}\nSEED")
    run(*ISOLATED, "sh", "-e", stdin="\n".join(script) + "\n", timeout=900)
    (work / "upper").rename(final)
    shutil.rmtree(work)
