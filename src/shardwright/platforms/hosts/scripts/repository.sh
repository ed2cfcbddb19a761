# shellcheck shell=sh disable=SC2034,SC2154
# Gets the engine's packages from `engine.repository`. repository_apt.sh or repository_dnf.sh comes after this text.
# Only `repository_install` changes the host. All else happens in a temporary directory, $place.
# <source> is the URL, for apt with suite and component. <key> is the checked key, as base64.

fetch_seconds=120 # for one download

enter_place() {
  place=$(mktemp -d /var/tmp/shardwright-repository.XXXXXX) || exit 1
  trap 'rm -rf "$place"' EXIT
  trap 'exit 1' HUP INT TERM PIPE
  umask 022
  chmod 755 "$place" && cd "$place" || exit 1
}

other_engines="Or use a mirror, or a bundle of your own, which needs no download:  shardwright explain engines"

unreadable() { # <what> <the words of the tool>
  refuse repository-unreadable "can't read $1: ${2:-no answer in time}" \
    "check engine.repository, and that the host reaches it. $other_engines"
}

unsigned() { # <what> <the words of the tool>
  refuse repository-unsigned "$1 has no valid signature of the pinned key: $2" \
    "check engine.repository.url and the host's clock, and ask the publisher which key signs it. $other_engines"
}

uninstallable() { # <version> <the words of the tool>
  refuse repository-uninstallable "version $1 can't be installed on this host: ${2:-the package manager did not answer in time}" \
    "check that the repository is for this system and that the host's own sources work. $other_engines"
}

repository_key() { # <URL> <most bytes>
  enter_place
  download "$1" "$place/key" || unreadable "$1" "$said"
  head -c "$2" key | base64 | awk '{ print "key\t" $0 }'
}

repository_versions() { # <source> <key> <package>
  enter_place
  open_repository "$1" "$2"
  offered "$3" >versions || unreadable "$1" "$said"
  awk 'NF { print "version\t" $1 }' versions
}

repository_try() { # <source> <key> <version> <companions> <package>...: says which other packages this upgrades
  fetch_engine "$@"
  try_files "$3"
}

repository_install() { # <seconds to wait for locks> <source> <key> <version> <companions> <package>...
  lock_wait=$1
  shift
  fetch_engine "$@"
  (install_files "$lock_wait")
}

fetch_engine() { # <source> <key> <version> <companions> <package>...: leaves the verified files in $place/packages
  enter_place
  open_repository "$1" "$2"
  origin=$1 version=$3 companions=$4
  shift 4
  mkdir packages || exit 1
  for name in "$@"; do fetch_package "$origin" "$name" "$version"; done
  for name in $companions; do
    if is_installed "$name" && offered "$name" | grep -qxF "$version"; then fetch_package "$origin" "$name" "$version"; fi
  done
}
