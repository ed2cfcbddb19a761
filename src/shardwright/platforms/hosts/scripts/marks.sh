# shellcheck shell=sh
# Writes the marks in data directories, as the servers' user. `as_user` stands before this text.

set_first_line() { # <file> <text>: whole or not at all
  # shellcheck disable=SC2016  # expanded by the inner shell
  as_user sh -c 'umask 077
    { printf "%s\n" "$2" && { [ ! -f "$1" ] || sed 1d "$1"; }; } >"$1.new" &&
      sync -d "$1.new" && mv -f "$1.new" "$1" && sync -d "${1%/*}"' sh "$1" "$2"
}

rename_mark() { # <data directory> <the guard's note that it expects this mark> <the new mark>
  set_first_line "$1/.shardwright-node" "$3" || return 1
  [ ! -f "$2" ] || printf '%s\n' "$3" | base64 | put "$2" '' '' 0644
}

mark_deployment() { # <its ID> <data directory>...
  deployment=$1
  shift
  for directory in "$@"; do
    # Another program still runs a server whose directory has no mark.
    as_user test -f "$directory/.shardwright-node" || continue
    set_first_line "$directory/.shardwright-deployment" "$deployment" || return 1
  done
}
