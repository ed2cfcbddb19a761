"""The function behind the command `pyinfra`. Import this first: it patches the standard library for gevent."""

from collections.abc import Callable
from importlib.metadata import distribution

run_pyinfra: Callable[[], int | None] = distribution("pyinfra").entry_points["pyinfra"].load()
