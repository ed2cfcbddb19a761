# shellcheck shell=sh disable=SC2154,SC2034,SC2016
# Written by shardwright. Gives one server or Sentinel back to the service that ran it before the takeover, with its current data.
# Run it for one server at a time, replicas first. It can be run again after an interruption.
set -u

fail() {
  printf 'give-back: %s\n' "$1" >&2
  exit 1
}

value_in() { # <name> <configuration>: its last value, without quotes
  awk -v name="$1" 'tolower($1) == name { $1 = ""; value = $0 } END { gsub(/^ |"/, "", value); print value }' "$2"
}

set_aside() { # <file of the old server>: it is kept as it was at the takeover
  as "$old_user" sh -c '[ ! -e "$1" ] || [ -e "$1.before-takeover" ] || mv "$1" "$1.before-takeover"' sh "$1"
}

check_persistence() { # the old server loads the kind of file that it loaded before
  [ -n "$old_dir" ] || return 0
  was=no
  [ -z "$old_aof" ] || was=yes
  in_file=$(value_in appendonly "$old_config" 2>/dev/null)
  for value in "$(value_in appendonly "$base.conf")" "${in_file:-$was}"; do
    [ "$value" = "$was" ] ||
      fail "the takeover was made with appendonly $was; first make that the value in cluster.yml (deploy it) and in $old_config"
  done
  [ -z "$old_rdb" ] || [ -n "$(value_in save "$base.conf")" ] ||
    fail "the old server loads a snapshot, and ours saves none; first deploy with save points"
}

return_data() {
  if [ -n "$old_rdb" ]; then
    set_aside "$old_dir/$old_rdb" && copy_file "$new_user" "$new_dir/dump.rdb" "$old_user" "$old_dir/$old_rdb" || return 1
  fi
  if [ -n "$old_aof" ]; then
    aofs=$old_dir/$old_aof_dir
    for name in $(aof_parts "$old_user" "$aofs/$old_aof.manifest" 2>/dev/null) "$old_aof.manifest"; do
      set_aside "$aofs/$name" || return 1
    done
    copy_aof "$new_user" "$new_dir/appendonlydir" appendonly.aof "$old_user" "$aofs" "$old_aof" || return 1
  fi
  if [ -n "$old_nodes" ]; then
    nodes=$(in_old_dir "$old_nodes")
    set_aside "$nodes" && copy_file "$new_user" "$new_dir/nodes.conf" "$old_user" "$nodes"
  else
    return_role
  fi
}

return_role() { # a failover may have changed it; of several such lines, the last one counts
  primary=$(as "$new_user" cat "$new_dir/started.conf" | awk '$1 == "replicaof" || $1 == "slaveof" { at = $2 " " $3 } END { print at }')
  [ -n "$primary$old_primary" ] && [ -f "$old_config" ] || return 0
  printf '\nreplicaof %s\n' "${primary:-no one}" >>"$old_config"
}

give_back() {
  # shellcheck source=/dev/null
  . "$base.old-server"
  if [ -e "$base.taken-over" ]; then
    [ ! -e "$base.conf" ] || { check_persistence && stop_new; } || fail "$new_service did not stop"
    [ -z "$old_dir" ] || return_data || fail "the data was not copied to $old_dir; it is unchanged in $new_dir. Run this again"
  fi
  release_old || fail "$old_unit can't be enabled"
  as "$new_user" sh -c 'cd "$1" && aside=$(mktemp -d given-back.XXXXXX) &&
    for name in dump.rdb appendonlydir nodes.conf started.conf; do [ ! -e "$name" ] || mv "$name" "$aside"; done' sh "$new_dir"
  if [ -n "$old_unit" ]; then
    start_old || fail "$old_unit did not start: see  journalctl -u $old_unit  and run this again"
    echo "$old_unit runs on port $port again"
  else
    echo "port $port is free, and its data is back: start the old server as you did before"
  fi
  forget_takeover
}
