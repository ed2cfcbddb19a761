# shellcheck shell=sh
# Reads from the data directory of a stopped server how it has ended. Needs as_user. Changes nothing.

last_role() { # <port> <data directory>: prints the port, and replica, crashed, allowed (to start empty) or primary
  if as_user grep -qsiE 'myself,slave|^(replicaof|slaveof) ' "$2/nodes.conf" "$2/started.conf"; then
    role=replica
  elif as_user test -e "$2/.shardwright-running"; then
    role=crashed
  elif as_user test -e "$2/.shardwright-allowed"; then
    role=allowed
  else
    role=primary
  fi
  printf '%s %s\n' "$1" "$role"
}
