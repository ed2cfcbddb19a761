# shellcheck shell=sh disable=SC2154 # a part of gather.sh, and stands before it
# What a marked data directory says about the deployment that has written it. Changes nothing.

saved_data() { # <directory> <its mark> <not empty if its server runs as cluster.yml says>: then it starts fewer processes
  kinds='' bus_port='' exported=''
  [ ! -s "$1/nodes.conf" ] || kinds=sharded
  [ ! -s "$1/started.conf" ] || kinds="$kinds single"
  if [ -z "$3" ]; then
    # shellcheck disable=SC2016  # for awk
    bus_port=$(with_file "$1/nodes.conf" awk '$3 ~ /myself/ { sub(/.*@/, "", $2); print $2 + 0; exit }')
    if with_file "$1/.shardwright-node" awk 'END { exit NR < 2 }'; then exported=yes; fi
  fi
  read_theirs "$1/.shardwright-deployment"
  case $first in *[!0-9a-f]*) first= ;; esac
  as_field "$1"
  say saved-data "$field" "$kinds" "$bus_port" "$exported" "$first" "$2"
}

