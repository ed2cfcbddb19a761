# shellcheck shell=sh disable=SC2154 # versions.sh and dnf.sh stand before it
# Asks the package manager which version of the engine it would install. Call `offers_FAMILY <package>...`.
# It prints `coming <version>`, or `no-offer <reason> <what went wrong>` and the versions that there are.

say() { (IFS='	' && printf '%s\n' "$*"); }

offers_alpine() { # <package>...: apk installs only the newest version
  newest=$(apk --no-cache search -x "$1" | sed -n "s/^$1-\([0-9].*\)/\1/p" | head -n 1)
  if [ -n "$(printf '%s\n' "$newest" | within_bounds "$SW_BOUNDS")" ]; then say coming "$newest" && return; fi
  say no-offer version
  [ -z "$newest" ] || say offer "$newest"
}

offers_debian() { # <package>...
  chosen=$(choose "$SW_SUITE" "$SW_BOUNDS" "$1")
  if [ -z "$chosen" ]; then
    failed=
    own_lists || failed="no copy of its lists could be made in /var/tmp"
    chosen=$(choose "$SW_SUITE" "$SW_BOUNDS" "$1")
  fi
  if [ -n "$chosen" ]; then
    say coming "$chosen"
    ! particular || apt_upgrades "$@"
    return
  fi
  if [ -z "$SW_SUITE" ] || known_suite "$SW_SUITE"; then say no-offer version "$failed"; else say no-offer suite "$failed"; fi
  table "$SW_SUITE" "$1" | while read -r version priority; do
    if [ "$priority" -ge 0 ]; then say offer "$version"
    elif within "$version" "$SW_BOUNDS"; then say pinned "$1" "$version"; fi
  done
}

# The host's lists may be old or empty, and an inspection must not change them. So update a copy, and let apt use that.
own_lists() {
  [ "$(id -u)" = 0 ] || return 0
  lists=$(mktemp -d /var/tmp/shardwright-lists.XXXXXX) || return 1
  trap 'rm -rf "$lists"' EXIT
  trap 'exit 1' HUP INT TERM PIPE
  chmod 755 "$lists" && mkdir -p "$lists/lists/partial" "$lists/archives/partial" || return 1
  find /var/lib/apt/lists -maxdepth 1 -type f ! -name lock -exec cp -p -t "$lists/lists" {} +
  printf 'Dir::State::lists "%s/lists";\nDir::Cache "%s";\n#clear APT::Update;\n' "$lists" "$lists" >"$lists/apt.conf" || return 1
  export APT_CONFIG="$lists/apt.conf"
  said=$(apt-get -q -c "$APT_CONFIG" -o "$one_index" -o Acquire::Retries=1 -o Acquire::http::Timeout=10 \
    -o Acquire::https::Timeout=10 update 2>&1)
  failed=$(printf '%s\n' "$said" | grep -E '^(E: |W: Failed to fetch)' | grep -v 'Some index files' | tail -n 2 | tr '\n\t' '  ')
}

# Each question takes apt a second. So ask for other packages only if a pin or another suite may upgrade them.
particular() { [ -n "$SW_SUITE" ] || grep -qsE '^Package:.*(\*|redis|valkey)' /etc/apt/preferences /etc/apt/preferences.d/*; }

apt_upgrades() { # <package>...: what else is upgraded with their version `chosen`
  for name in "$@"; do
    shift
    set -- "$@" "$name=$chosen"
  done
  apt-get -s -q -o "$one_index" install --no-install-recommends ${SW_SUITE:+-t "$SW_SUITE"} "$@" 2>/dev/null |
    awk -v ours=" $* " '/^Inst / && $3 ~ /^\[/ && !index(ours, " " $2 "=") { gsub(/[][()]/, ""); print "upgrade\t" $2 "\t" $3 "\t" $4 }'
}

offers_redhat() { # <package>
  command -v dnf >/dev/null || { say no-offer manager && return; }
  # shellcheck disable=SC2034
  patience=20
  choose_rpm "$SW_BOUNDS" "$1"
  case $? in
    0) ;;
    "$locked") say no-offer busy "$(dnf_complaints)" && return ;;
    *) say no-offer version "$(printf %s "$said" | tail -n 2 | tr "\n\t" "  ")" && return ;;
  esac
  if [ -z "$chosen" ]; then
    say no-offer "${obstacle:-version}" "$failed"
    for version in ${fitting:-$offered}; do say offer "$version"; done
    return
  fi
  if [ -z "$stream" ]; then
    dnf_with --assumeno install "$1-$chosen"
    case $said in *Problem*) say no-offer conflict "$(dnf_complaints)" && return ;; esac
  fi
  say coming "$chosen" "$stream"
}
