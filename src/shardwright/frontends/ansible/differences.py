"""What Ansible's ``--diff`` shows of the changes on a host: both texts of files without secrets, and all else in words."""

from __future__ import annotations

import base64
import shlex
from collections.abc import Sequence

from shardwright.platforms.hosts.blueprint.model import File
from shardwright.platforms.hosts.changes import batch_limits
from shardwright.platforms.hosts.changes.plan import Change
from shardwright.platforms.hosts.control.host_access import HostInspection
from shardwright.ports import Shell


def differences(
    shell: Shell, host: HostInspection, changes: Sequence[Change], prefix: str = ""
) -> list[dict[str, str]]:
    """One value for each change. `prefix` stands before the path of a file."""
    files = [change.action for change in changes if isinstance(change.action, File)]
    _, state = host.blueprint_and_state
    before = _texts(shell, host, [f.path for f in files if not f.secret and state.path(f.path).kind == "file"])
    rows = []
    for change in changes:
        file = change.action
        if not isinstance(file, File) or before.get(file.path) == file.content:
            rows.append({"prepared": f"{prefix}{change.text}\n"})
        elif file.secret:
            rows.append({"prepared": f"{prefix}{change.text} (it holds a secret, its text is not shown)\n"})
        else:
            old, header = before.get(file.path, ""), prefix + file.path
            rows.append({"before": old, "after": file.content, "before_header": header, "after_header": header})
    return rows


def _texts(shell: Shell, host: HostInspection, paths: Sequence[str]) -> dict[str, str]:
    if not paths:
        return {}
    words = " ".join(map(shlex.quote, paths))
    each = 'printf \'file\\t%s\\t%s\\n\' "$f" "$(base64 <"$f" | tr -d \'\\n\')"'
    script = f"for f in {words}; do {each}; done"
    output = shell.read(host.spec, script, seconds=batch_limits.LOOK_SECONDS)
    rows = (line.split("\t") for line in output.lines if line.startswith("file\t"))
    return {row[1]: base64.b64decode(row[2]).decode(errors="replace") for row in rows if len(row) == 3}
