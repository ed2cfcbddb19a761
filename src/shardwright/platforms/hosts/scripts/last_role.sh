# shellcheck shell=sh
# Reads from the data directory of a stopped server how it has ended. Needs as_user. Changes nothing.

last_role() { # <port> <data directory>: prints the port, and replica, crashed (as a primary) or primary
  if as_user grep -qsiE 'myself,slave|^(replicaof|slaveof) ' "$2/nodes.conf" "$2/started.conf"; then
    role=replica
  elif as_user test -e "$2/.shardwright-running"; then
    role=crashed
  else
    role=primary
  fi
  printf '%s %s\n' "$1" "$role"
}
