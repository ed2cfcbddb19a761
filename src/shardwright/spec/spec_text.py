"""Reads `cluster.yml` without checking its fields. The checks are slow to import."""

from __future__ import annotations

from pathlib import Path

from shardwright.errors import Problem, SpecError
from shardwright.spec.regular_files import read_regular
from shardwright.spec.yaml_lines import read_yaml

MAX_BYTES = 4 * 1024 * 1024
"""Maximum file size in bytes; a spec of 2,000 hosts has about 200 kB."""


def spec_text(file: Path) -> str:
    """The file's text, without a byte order mark.

    Raises:
        SpecError: the file can't be read as text.
    """
    code, hint = "spec-unreadable", ""
    try:
        return read_regular(file, MAX_BYTES)[0].decode("utf-8-sig")
    except FileNotFoundError:
        code, found, hint = "spec-missing", "no such file", "shardwright init NAME  writes a new environment"
    except UnicodeDecodeError as error:
        code, found = "spec-not-text", f"not UTF-8 text at byte {error.start}"
    except OSError as error:
        found = error.strerror or "not readable"
    except ValueError:
        found = "a path with a NUL in it"
    raise SpecError([Problem(code, "", found, "a YAML file that can be read", hint)], file=str(file))


def named_platform(file: Path) -> object:
    """What the file has in `platform`; ``hosts`` if it only lists hosts; otherwise None. For errors, see `spec_text`."""
    data = read_yaml(spec_text(file)).data
    return data.get("platform", "hosts" if "hosts" in data else None) if isinstance(data, dict) else None
