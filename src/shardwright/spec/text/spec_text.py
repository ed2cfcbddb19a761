"""Reads `cluster.yml` without checking its fields. The checks are slow to import."""

from __future__ import annotations

import errno
from pathlib import Path

from shardwright.errors import Problem, SpecError
from shardwright.model.input_limits import SPEC_BYTES
from shardwright.spec.local_files.regular_files import decoded, read_regular
from shardwright.spec.text.yaml_lines import read_yaml


def spec_text(file: Path) -> str:
    """The file's text, without a byte order mark.

    Raises:
        SpecError: the file can't be read as text.
    """
    code, wanted, hint, line = "spec-unreadable", "a YAML file that can be read", "", 0
    try:
        return decoded(read_regular(file, SPEC_BYTES)[0])
    except FileNotFoundError:
        code, found, hint = "spec-missing", "no such file", "shardwright init NAME  writes a new environment"
    except UnicodeDecodeError as error:
        code, found = "spec-not-text", f"not UTF-8 text at byte {error.start}"
        hint, line = "save the file as UTF-8", error.object.count(b"\n", 0, error.start) + 1
    except OSError as error:
        found = error.strerror or "not readable"
        if error.errno == errno.EFBIG:
            wanted, hint = f"at most {SPEC_BYTES:,} bytes", "check that this is the right file"
    except ValueError:
        found = "a path with a NUL in it"
    raise SpecError([Problem(code, "", found, wanted, hint, line)], file=str(file))


def named_platform(file: Path) -> object:
    """What the file has in `platform`; ``hosts`` if it only lists hosts; otherwise None. For errors, see `spec_text`."""
    data = read_yaml(spec_text(file)).data
    return data.get("platform", "hosts" if "hosts" in data else None) if isinstance(data, dict) else None
