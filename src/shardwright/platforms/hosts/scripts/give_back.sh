# shellcheck shell=sh disable=SC2154,SC2034,SC2016
# Written by shardwright. Gives one server or Sentinel back to the service that ran it before the takeover, with its current data.
# Run it for one server at a time, replicas first. It can be run again after an interruption.
set -u

fail() {
  printf 'give-back: %s\n' "$1" >&2
  exit 1
}

value_in() { # <name>: its last value in the configuration on stdin, without quotes
  awk -v name="$1" 'tolower($1) == name { $1 = ""; value = $0 } END { gsub(/^ |"/, "", value); print value }'
}

read_old_config() { as "$old_user" cat "$old_config" 2>/dev/null || with_file "$old_config" cat 2>/dev/null; }

set_aside() { # <file of the old server>: it is kept as it was at the takeover
  as "$old_user" sh -c '[ ! -e "$1" ] || [ -e "$1.before-takeover" ] || mv "$1" "$1.before-takeover"' sh "$1"
}

check_persistence() { # the old server loads the kind of file that it loaded before
  [ -n "$old_dir" ] || return 0
  was=no
  [ -z "$old_aof" ] || was=yes
  in_file=$(read_old_config | value_in appendonly)
  for value in "$(value_in appendonly <"$base.conf")" "${in_file:-$was}"; do
    [ "$value" = "$was" ] ||
      fail "the takeover was made with appendonly $was; first make that the value in cluster.yml (deploy it) and in $old_config"
  done
  [ -z "$old_rdb" ] || [ -n "$(value_in save <"$base.conf")" ] ||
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

needs_role() { # sets `role`, a line for the old configuration: a failover may have changed it
  [ -n "$old_dir" ] && [ -z "$old_nodes" ] && [ -f "$old_config" ] || return 1
  primary=$(as "$new_user" cat "$new_dir/started.conf" | awk '$1 == "replicaof" || $1 == "slaveof" { at = $2 " " $3 }
    END { gsub(/[^A-Za-z0-9.:%_ -]/, "", at); print at }')
  role="replicaof ${primary:-no one}"
  [ -n "$primary$old_primary" ] && [ "$(read_old_config | tail -n 1)" != "$role" ]
}

is_configuration() { # on stdin
  names='port|tls-port|bind|dir|save|appendonly|requirepass|protected-mode|daemonize|logfile|replicaof|slaveof'
  grep -Eq "^[[:blank:]]*(($names)[[:blank:]]|include[[:blank:]].*(redis|valkey))"
}

append_to_stdin() { is_configuration && printf %b "$1" >>/proc/self/fd/0; } # <text>

# The old server has named this file, and its user may control the path. If that user can't write the file, root does; but
# only if the user can read it, if it is a server's configuration, and if no link of that user leads to it.
append_to_old_config() { # <text, with \n>
  if [ "$old_user" != root ] && as "$old_user" test -w "$old_config"; then
    as "$old_user" sh -c 'printf %b "$2" >>"$1"' sh "$old_config" "$1"
  else
    as "$old_user" test -r "$old_config" && with_file "$old_config" append_to_stdin "$1"
  fi || fail "$old_config was not changed. If it is the old server's configuration, add this as its last line, \
and run this again: $role"
}

check_role() { ! needs_role || append_to_old_config ''; }

return_role() { ! needs_role || append_to_old_config "\\n$role\\n"; } # of several such lines, the last one counts

give_back() {
  # shellcheck source=/dev/null
  . "$base.old-server"
  if [ -e "$base.taken-over" ]; then
    [ ! -e "$base.conf" ] || { check_persistence && check_role && stop_new; } || fail "$new_service did not stop"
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
