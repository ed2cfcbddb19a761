"""A stand-in for `apt-cache` that offers several versions of an engine."""

from __future__ import annotations

NEWER, FIXED, RELEASED = "5:8.0.2-3", "5:7.0.15-1~deb12u6", "5:7.0.15-1~deb12u5"
APT_CACHE = f"""#!/bin/sh
shift 2
suite=; [ "$1" != -t ] || {{ suite=$2; shift 2; }}
if [ $# = 1 ]; then printf '     release v=12,o=Debian,n=%s,l=Debian\\n' trixie bookworm bookworm-security; exit; fi
row() {{
  priority=500; [ "$2" != "$suite" ] || priority=990; [ "$1" != "$PINNED" ] || priority=-1
  printf '     %s %s\\n        500 http://mirror.example/debian %s/main amd64 Packages\\n' "$1" $priority "$2"
}}
printf '%s:\\n  Installed: (none)\\n  Candidate: {NEWER}\\n  Version table:\\n' "$2"
row {NEWER} trixie; row {FIXED} bookworm-security; row {RELEASED} bookworm
"""
