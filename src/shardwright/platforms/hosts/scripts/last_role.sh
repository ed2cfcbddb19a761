# shellcheck shell=sh
# Reads from the data directory of a stopped server how it has ended. Needs as_user. Changes nothing.

last_role() { # <port> <data directory>: prints the port; replica, crashed (as a primary) or primary; full or empty
  if as_user grep -qsiE 'myself,slave|^(replicaof|slaveof) ' "$2/nodes.conf" "$2/started.conf"; then
    role=replica
  elif as_user test -e "$2/.shardwright-running"; then
    role=crashed
  else
    role=primary
  fi
  # shellcheck disable=SC2016  # expanded by the inner shell
  files=$(as_user sh -c 'for file in "$1"/dump.rdb "$1"/appendonly.aof "$1"/appendonlydir/*.aof "$1"/appendonlydir/*.rdb; do
      [ ! -s "$file" ] || exec echo full
    done; echo empty' sh "$2")
  printf '%s %s %s\n' "$1" "$role" "$files"
}
