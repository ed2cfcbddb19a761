"""How our scripts run on a host: the command line, the input for its stdin, and the parser for its output. Pure text.

Scripts are sent by stdin and never as arguments, because every user of the host can see arguments. The command line
works in every login shell, including csh and fish: it only starts `sh`, which reads the first line of stdin and runs
it. A login shell may print text of its own first; only what follows the line `BEGINS` is our output.

Scripts that may contain secrets run from a private directory, which is the script's `$1` and is removed at the end. A
script that did not arrive completely is not run. If a killed run has left such a directory with its secrets, the next
run removes it as soon as it holds the lock; without `flock`, only after an hour.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterable

from shardwright.model.script_output import Output

COMMAND = """sh -c 'IFS= read -r boot && eval "$(printf %b "$boot")"' shardwright"""
"""The command line of everything that we run on a host.

It has no line break and no exclamation mark, because csh interprets both.
"""

BEGINS = "shardwright begins"
"""The first line that our own script prints."""

COMPLETE = "#complete"
"""The last line of a script. If it is missing, the script did not arrive completely."""

AS_ROOT = """
export LC_ALL=C
root=
if [ "$1" = sudo ] && [ "$(id -u)" != 0 ]; then
  if refusal=$(sudo -n true 2>&1 </dev/null); then root='sudo -n -H'
  else printf 'sudo-refused\\t%s\\n' "$(printf %s "$refusal" | tr '\\n\\t' '  ')"; fi
fi
"""
READ = AS_ROOT + "exec $root sh -c 'eval \"$(cat)\"'"
"""The script is not an argument of sudo, because sudo logs its arguments on the host."""

UPLOAD = AS_ROOT + 'exec $root sh -c "$2"'
"""The script is an argument here, because stdin carries a file."""

CHANGE = (
    AS_ROOT
    + """
exec $root sh -c '
umask 077
base=${XDG_RUNTIME_DIR:-${TMPDIR:-/tmp}}
if [ "$(id -u)" = 0 ] && [ -d /run ] && [ -w /run ]; then base=/run; fi
exec 9>"$base/shardwright-change.$(id -u).lock"
left=120 older=
until ! command -v flock >/dev/null || flock -n 9; do
  left=$((left - 1))
  [ $left -gt 0 ] || { echo "an interrupted deploy is still at work here" >&2; exit 96; }
  sleep 1
done
command -v flock >/dev/null || older="-mmin +60"
find "$base" -maxdepth 1 -name "shardwright-run.*" -user "$(id -u)" $older -exec rm -rf {} + 2>/dev/null
work=$(mktemp -d "$base/shardwright-run.XXXXXX") || exit 97
trap "rm -rf \\"$work\\"" EXIT
trap "exit 98" HUP INT TERM PIPE
cat >"$work/script"
if [ "$(tail -n 1 "$work/script")" != "#complete" ]; then echo truncated; exit 99; fi
sh "$work/script" "$work" </dev/null 9>&-
'
"""
)
# Everything except tab, printable ASCII, and U+0080 to U+FFFF. As a negated set ([^...]) it takes 8 ms to compile.
_CONTROL = re.compile(r"[\x00-\x08\x0a-\x1f\x7f\U00010000-\U0010ffff]")


def boot_line(boot: str, *arguments: str) -> str:
    """The first line for `COMMAND`: it runs `boot` with these arguments."""
    text = f"set -- {shlex.join(arguments)}\nprintf '\\n{BEGINS}\\n'\n{boot}"
    return text.replace("\\", "\\\\").replace("\n", "\\n") + "\n"


def script_input(boot: str, script: str, *, sudo: bool) -> str:
    """The complete stdin for `COMMAND`.

    Args:
        boot: `READ`, or `CHANGE` for a script that ends with `COMPLETE`.
        script: the script that `boot` runs.
        sudo: use sudo to become root if the login user is not root.
    """
    return boot_line(boot, "sudo" if sudo else "plain") + script


def read_output(ok: bool, lines: Iterable[str], errors: Iterable[str]) -> tuple[Output, bool]:
    """The output of the script without control characters, and whether the script ran at all.

    If it did not run, `errors` has everything that was printed instead, for example by a login shell that refuses
    commands.
    """
    said, complaints = _clean(lines), _clean(errors)
    if BEGINS in said:
        return Output(ok, said[said.index(BEGINS) + 1 :], complaints), True
    return Output(False, (), tuple(line for line in (*said, *complaints) if line.strip())), False


def _clean(lines: Iterable[str]) -> tuple[str, ...]:
    return tuple(_CONTROL.sub("?", line) for line in lines)
