"""Other installations of ansible-core than that of `.venv`, each in an environment of its own.

The packages are installed once, in the user's cache. An environment only points at them, and at this checkout.

    python -m tests.kit.projects.other_ansibles NAME DIRECTORY    # prints a value for SHARDWRIGHT_TEST_ANSIBLE
"""

from __future__ import annotations

import hashlib
import shutil
import sys
import sysconfig
from dataclasses import dataclass
from importlib import metadata
from pathlib import Path

from tests.kit.engines.releases import CACHE
from tests.kit.lab.common import Unavailable, locked, run

ROOT = Path(__file__).parents[3]
INSTALL_LIMIT = 900
PROGRAMS = {"ansible": "adhoc", **{f"ansible-{name}": name for name in ("config", "inventory", "playbook", "vault")}}


@dataclass(frozen=True)
class Ansible:
    """What pip installs, and the Python for it: one of conda-forge, or else that of the tests.

    With the Python of the tests, an environment that has shardwright takes all other packages from `.venv`.
    """

    packages: tuple[str, ...]
    python: str = ""
    has_shardwright: bool = True


ANSIBLES = {
    # AWX starts its jobs through ansible-runner.
    "extended": Ansible(("mitogen==0.3.54", "ansible-runner==2.4.3")),
    # As on RHEL 9. Debian 12 has this release, too.
    "unsupported": Ansible(("ansible-core==2.14.18",), python="3.9", has_shardwright=False),
    # An editable install from before the checkout needed a newer Python.
    "old-python": Ansible(("ansible-core==2.22.1",), python="3.13"),
    "separate": Ansible(("ansible-core==2.22.1",), has_shardwright=False),
}


def installed(name: str) -> tuple[Path, Path]:
    """The Python of this Ansible, and the directory with its packages. Installs them if the cache lacks them."""
    ansible = ANSIBLES[name]
    digest = hashlib.sha256(repr((ansible, sys.version_info[:2])).encode()).hexdigest()[:12]
    directory = CACHE / "ansible" / f"{name}-{digest}"
    python = directory / "python/bin/python" if ansible.python else Path(sys.executable)
    packages, done = directory / "packages", directory / "done"
    with locked(directory.with_suffix(".lock"), limit=2 * INSTALL_LIMIT):
        if done.exists():
            return python, packages
        shutil.rmtree(directory, ignore_errors=True)
        if ansible.python:
            if shutil.which("micromamba") is None:
                raise Unavailable(f"{ansible.packages[0]} needs Python {ansible.python}, and there is no micromamba")
            wanted = ("-c", "conda-forge", f"python={ansible.python}", "pip")
            _download("micromamba", "create", "-qy", "-p", directory / "python", *wanted)
        _download(python, "-m", "pip", "install", "--quiet", "--no-compile", "--target", packages, *ansible.packages)
        done.touch()
    return python, packages


def environment(name: str, directory: Path) -> Path:
    """Make a virtual environment with this Ansible in `directory`. Returns its `bin`."""
    ansible = ANSIBLES[name]
    python, packages = installed(name)
    run(python, "-m", "venv", "--without-pip", directory)
    (site,) = directory.glob("lib/python*/site-packages")
    places = [packages]
    if ansible.has_shardwright:
        places.append(ROOT / "src")
        own = site / f"shardwright-{metadata.version('shardwright')}.dist-info"
        own.mkdir(exist_ok=True)
        (own / "METADATA").write_text(metadata.distribution("shardwright").read_text("METADATA") or "")
    if ansible.has_shardwright and not ansible.python:
        places.append(Path(sysconfig.get_path("purelib")))
    (site / "places.pth").write_text("".join(f"{place}\n" for place in places))
    modules = {program: f"ansible.cli.{module}" for program, module in PROGRAMS.items()}
    if ansible.has_shardwright:
        modules["shardwright"] = "shardwright.frontends.cli"
    for program, module in modules.items():
        script = directory / "bin" / program
        script.write_text(f"#!{directory}/bin/python\nfrom {module} import main\nmain()\n")
        script.chmod(0o755)
    return directory / "bin"


def _download(*words: str | Path) -> None:
    done = run(*words, check=False, timeout=INSTALL_LIMIT)
    if done.returncode:
        raise Unavailable(f"{Path(words[0]).name} could not install it: {(done.stdout + done.stderr)[-300:]}")


if __name__ == "__main__":
    print(environment(sys.argv[1], Path(sys.argv[2]).resolve()))
