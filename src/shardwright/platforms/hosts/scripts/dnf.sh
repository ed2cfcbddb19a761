# shellcheck shell=sh disable=SC2034,SC2154
# Finds the version of a package that dnf 4 or 5 can install, within limits. It changes nothing but dnf's cache.
# The functions wait `patience` seconds for other users of dnf, and keep what dnf has printed in `said`.

locked=200 # the exit code of these functions if another process still uses dnf or rpm

await_lock() { # <the package manager's words>: pauses. A batch leaves them in its directory, where the run's progress finds them.
  [ -z "${wait_note-}" ] || printf 'waits for another installation: %s\n' "$1" >"$wait_note"
  sleep 2
  [ -z "${wait_note-}" ] || rm -f "$wait_note"
}

dnf_with() { # <argument>...: a broken repository is left out, as it is no harm to the others
  read -r now _ </proc/uptime
  end=$((${now%.*} + patience))
  while :; do
    said=$(dnf --setopt=exit_on_lock=True --setopt='*.skip_if_unavailable=True' --setopt=timeout=20 --setopt=retries=2 \
      --setopt=install_weak_deps=False "$@" 2>&1 </dev/null) && return 0
    case $said in
      *'already locked by'* | *'transaction lock'*'temporarily unavailable'* | *'Another transaction is in progress'*) ;;
      *) return 1 ;;
    esac
    read -r now _ </proc/uptime
    [ "${now%.*}" -lt "$end" ] || return $locked
    await_lock "$(dnf_complaints)"
  done
}

dnf_complaints() {
  printf '%s\n' "$said" | grep -E 'Error|error:|Problem|^ *- |[Ff]ailed|already locked|transaction lock|no enabled repo' |
    tail -n 3 | tr -s '\n\t ' '   ' | sed 's/^ //; s/ $//'
}

rpm_versions() { # <bounds> <argument of repoquery>...: all versions in `versions`, those that fit in `fitting`; newest first
  limits=$1
  shift
  versions='' fitting=''
  case " $* " in *' --upgrades '*) ;; *) set -- --available "$@" ;; esac # dnf 4 refuses the two together
  dnf_with -y repoquery --arch "$(uname -m),noarch" --queryformat 'rpm %{epoch}:%{version}-%{release}\n' "$@" || return
  versions=$(printf '%s\n' "$said" | awk '$1 == "rpm" { print $2 }' | sort -urV)
  fitting=$(printf '%s\n' "$versions" | within_bounds "$limits")
}

within_bounds() { # <bounds>: of the versions on stdin, those that fit
  awk -v limits="$1" '
    function number(text, part) { split(text, part, "."); return part[1] * 1000000 + part[2] * 1000 + part[3] }
    BEGIN { bounded = split(limits, word, " ") > 2; low = number(word[2]); high = number(word[4]) }
    NF { n = number(substr($1, index($1, ":") + 1)); if (n >= low && (!bounded || n < high)) print }'
}

version_locks() { grep -hsv '^#' /etc/dnf/plugins/versionlock.list /etc/dnf/versionlock.toml; }

unlocked() { # <package>: keeps the first of `fitting` in `chosen`, or the one that a version lock names. repoquery ignores locks.
  # shellcheck disable=SC2086
  set -- "$1" $fitting
  chosen=$2
  version_locks | grep -qF -- "$1" || return 0
  for version in $fitting; do
    if version_locks | grep -qF -- "${version#*:}"; then chosen=$version && break; fi
  done
  dnf_with --assumeno install "$1-$chosen"
  case $said in *'exclude filtering'* | *'by versionlock'*) chosen='' obstacle=lock ;; esac
}

in_stream() { # <package>: `chosen` is hidden by modules. Keeps its stream in `stream`, unless the host has made another choice.
  if grep -qsE '^state *= *(en|dis)abled' "/etc/dnf/modules.d/$1.module"; then
    chosen='' obstacle=stream
    return
  fi
  dnf_with -y module provides "$1-$chosen"
  stream=$(printf '%s\n' "$said" | awk '$1 == "Module" { split($3, part, ":"); print part[1] ":" part[2]; exit }')
  [ -n "$stream" ] || chosen='' obstacle=stream
}

# Keeps in `chosen` the newest version within the bounds, and in `stream` the module stream that must be enabled for it.
# If there is none, `obstacle` is lock, stream or exclude if one of these keeps back the versions in `fitting`;
# `offered` has all versions, and `failed` what went wrong with repositories.
choose_rpm() { # <bounds> <package> [--refresh]
  chosen='' stream='' obstacle=''
  rpm_versions "$1" ${3+"$3"} "$2" || return
  failed=$(dnf_complaints)
  if [ -n "$fitting" ]; then
    unlocked "$2"
    return 0
  fi
  rpm_versions "$1" --disable-modular-filtering "$2" || return
  offered=$versions
  if [ -n "$fitting" ]; then
    unlocked "$2"
    [ -z "$chosen" ] || in_stream "$2"
  elif [ $# -eq 2 ]; then
    choose_rpm "$1" "$2" --refresh
    return
  else
    rpm_versions "$1" --disable-modular-filtering --setopt=disable_excludes="$(every_exclude)" "$2" || return
    [ -z "$fitting" ] || obstacle=exclude
  fi
  return 0
}

every_exclude() { case $(readlink -f "$(command -v dnf)") in *dnf5) echo '*' ;; *) echo all ;; esac; }
