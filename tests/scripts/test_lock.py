"""`scripts/lock`. It downloads uv, so only the long test has the real one."""

from __future__ import annotations

import hashlib
import re
import tomllib

import pytest
from tests.scripts.checkout import Checkout

HEAD = "# Written by scripts/lock from pyproject.toml; not to be edited.\n"
PROJECT = """\
[project]
name = "small"
version = "1"
dependencies = ["runs"]
optional-dependencies = {bundle = ["bundles"]}

[dependency-groups]
test = ["checks"]
"""
PYTHON = """#!/bin/sh
mkdir "$3/bin"
ln -s /bin/true "$3/bin/pip"
cat >"$3/bin/uv" <<'END'
#!/bin/sh
for output; do :; done
echo "$*" >"$output"
END
chmod +x "$3/bin/uv"
"""
"""For ``-m venv FOLDER``. Its uv writes its arguments in place of a lock."""


def test_uv_is_asked_for_files_extras_and_groups_that_exist(checkout: Checkout) -> None:
    ran = checkout.run("scripts/lock", "--upgrade", PYTHON=str(checkout.write("python", PYTHON)))
    assert ran.code == 0, ran
    project = tomllib.loads(checkout.read("pyproject.toml"))
    ci, run = checkout.read("requirements/ci.txt"), checkout.read("requirements/run.txt")
    assert re.findall(r"--extra (\S+)", ci) == ["bundle"]
    assert "bundle" in project["project"]["optional-dependencies"]
    assert set(re.findall(r"--group (\S+)", ci)) == project["dependency-groups"].keys()
    assert "--constraint requirements/ci.txt" in run
    for lock in (ci, run):
        assert lock.startswith(HEAD)
        assert "--upgrade" in lock.split()
        assert [name for name in re.findall(r"\S+\.(?:toml|in|txt)", lock) if not (checkout.root / name).exists()] == []


@pytest.mark.long
def test_versions_are_locked_with_hashes_and_kept_until_an_upgrade(checkout: Checkout) -> None:
    def locked(*words: str) -> list[list[str]]:
        wheels = str(checkout.root / "wheels")
        ran = checkout.run("scripts/lock", "--no-index", f"--find-links={wheels}", *words, online=True)
        assert ran.code == 0, ran
        locks = [checkout.read(f"requirements/{name}.txt") for name in ("run", "ci")]
        assert wheels not in "".join(locks)
        return [re.findall(r"^\w+==\w+", lock, re.MULTILINE) for lock in locks]

    checkout.write("pyproject.toml", PROJECT)
    for file, text in {"build.in": "builds\n", "ci.txt": "", "run.txt": ""}.items():
        checkout.write(f"requirements/{file}", text)
    for name in ("builds", "bundles", "checks", "needed"):
        checkout.wheel(name, "1")
    digest = hashlib.sha256(checkout.wheel("runs", "1", needs="needed").read_bytes()).hexdigest()

    first = locked()
    assert first[0] == ["builds==1", "needed==1", "runs==1"]
    assert first[1] == ["builds==1", "bundles==1", "checks==1", "needed==1", "runs==1"]
    assert f"--hash=sha256:{digest}" in checkout.read("requirements/run.txt")
    checkout.wheel("needed", "2")
    assert locked() == first
    assert locked("--upgrade")[0] == ["builds==1", "needed==2", "runs==1"]
