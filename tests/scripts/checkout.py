"""A copy of scripts/ in a folder of its own. Each script works on the folder above it, so ours stays as it is."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import sysconfig
import venv
import zipfile
from dataclasses import dataclass
from pathlib import Path

from tests.kit.projects.environments import ROOT

FINGERPRINTED = ("pyproject.toml", "hatch_build.py", "requirements")


@dataclass(frozen=True)
class Ran:
    code: int
    said: str

    def __repr__(self) -> str:
        return f"exit {self.code}\n{self.said}"


class Checkout:
    """It has the scripts, and what `prepare` of scripts/common reads."""

    def __init__(self, root: Path) -> None:
        self.root = root
        root.mkdir()
        self.copy("scripts", *FINGERPRINTED)

    def copy(self, *paths: str) -> None:
        """Take files or folders from the real checkout."""
        for path in paths:
            (self.root / path).parent.mkdir(parents=True, exist_ok=True)
            if (ROOT / path).is_dir():
                shutil.copytree(ROOT / path, self.root / path, ignore=shutil.ignore_patterns("__pycache__"))
            else:
                shutil.copy(ROOT / path, self.root / path)

    def write(self, path: str, text: str) -> Path:
        """A text that starts with ``#!`` becomes a program."""
        file = self.root / path
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text)
        file.chmod(0o755 if text.startswith("#!") else 0o644)
        return file

    def read(self, path: str) -> str:
        return (self.root / path).read_text()

    def prepare(self) -> None:
        """Make a .venv that counts as ready. It sees our packages, but pip installs only into it."""
        home = self.root / ".venv"
        venv.create(home, symlinks=True)
        (packages,) = home.glob("lib/*/site-packages")
        (packages / "ours.pth").write_text(f"import site; site.addsitedir({sysconfig.get_path('purelib')!r})\n")
        self.write(".venv/bin/pip", f"#!{home}/bin/python\n")
        marked = self.run("sh", "-c", ". scripts/common && fingerprint >.venv/.prepared-ci && is_prepared ci")
        assert marked.code == 0, marked

    def run(self, *words: str | Path, online: bool = False, **variables: str) -> Ran:
        """Run a command with our Python first on the path. Only if `online` can pip reach an index."""
        kept = ("HOME", "USER", "LANG", "TMPDIR")
        environment = dict(os.environ) if online else {name: os.environ[name] for name in kept if name in os.environ}
        environment |= {} if online else {"PIP_NO_INDEX": "1", "PIP_CONFIG_FILE": os.devnull}
        environment["PATH"] = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
        done = subprocess.run(
            words,
            cwd=self.root,
            env=environment | variables,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=550,
            check=False,
        )
        return Ran(done.returncode, done.stdout)

    def wheel(self, name: str, version: str, needs: str = "") -> Path:
        """Add a package without code to the folder `wheels`."""
        file, info = self.root / f"wheels/{name}-{version}-py3-none-any.whl", f"{name}-{version}.dist-info"
        file.parent.mkdir(exist_ok=True)
        metadata = f"Metadata-Version: 2.1\nName: {name}\nVersion: {version}\n"
        with zipfile.ZipFile(file, "w") as archive:
            archive.writestr(f"{info}/METADATA", metadata + (f"Requires-Dist: {needs}\n" if needs else ""))
            archive.writestr(f"{info}/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n")
            archive.writestr(f"{info}/RECORD", "")
        return file
