"""Run pyinfra with a user's own script in a local project."""

import subprocess

from tests.kit.projects.environments import PYINFRA, Result


def command(local, *words, typed="", **variables):
    done = subprocess.run(
        words,
        cwd=local.directory,
        env=local.environ() | variables,
        input=typed,
        capture_output=True,
        text=True,
        timeout=240,
        check=False,
    )
    return Result(done.returncode, done.stdout, done.stderr)


def pyinfra(local, *words, inventory="inventory.py", **options):
    return command(local, PYINFRA, "-y", inventory, *words, **options)
