"""Calls functions of the guard in `sh`, without a server."""

import subprocess

from tests.kit.projects.environments import ROOT


def run(files: tuple[str, ...], script: str, *arguments: object, shell: str = "sh") -> str:
    """What `script` prints after these files of `templates/sh`. It may replace their functions."""
    library = "".join((ROOT / "templates/sh" / name).read_text() for name in files)
    words = [shell, "-c", f"{library}\n{script}", "guard", *map(str, arguments)]
    result = subprocess.run(words, capture_output=True, text=True, timeout=300, check=False)
    assert result.stderr == "", result.stderr
    return result.stdout.strip()
