# shellcheck shell=sh disable=SC2154 # a part of gather.sh, and stands before it
# Finds the data of this deployment under other ports, or under its former paths.data. Changes nothing.

former_roots() { # where the data was last: by the configurations; after a removal by its note; else at the default
  set -- "${SW_DATA_NOTE%/*}"/[0-9]*.conf
  if [ -f "$1" ]; then
    for config in "$@"; do with_file "$config" sed -n 's,^dir "*\(/.*\)/[0-9]*"*$,\1,p'; done
  else
    with_file "$SW_DATA_NOTE" cat || printf '%s\n' "$SW_DEFAULT_DATA"
  fi
}

part_marked() { # the directory $instance with its mark, if it has data
  for file in dump.rdb appendonly.aof appendonlydir/appendonly.aof.manifest; do
    [ -s "$instance/$file" ] || continue
    read_theirs "$instance/.shardwright-node" || return 0
    say marked-data "$instance" "$first"
    saved_data "$instance" "$first" ''
    return 0
  done
}

part_root() { one_root "$instance"; }

one_root() {
  if [ -d "$1" ] && needs_servers_user "$1"; then
    look_as_servers root "$1"
    return
  fi
  for instance in "$1"/[0-9]*; do
    case ${instance##*/} in *[!0-9]*) continue ;; esac
    if needs_servers_user "$instance"; then look_as_servers marked "$instance"; else part_marked; fi
  done
}

one_unused() { [ -f "$1/.shardwright-node" ] || unused=$1; }

left_data() { # only if a server has never run in its directory: most looks need no further process
  unused=
  each "$SW_DATA" one_unused
  [ -z "$unused" ] || each "$({ printf '%s\n' "${unused%/*}" && former_roots; } | sort -u)" one_root
}

