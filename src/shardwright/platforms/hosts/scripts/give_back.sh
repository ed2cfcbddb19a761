# shellcheck shell=sh disable=SC2154,SC2034,SC2016
# Written by shardwright. Gives one server or Sentinel back to the service that ran it before the takeover, as it is now: with
# its data, role, persistence and users. If that fails, our server runs on.
#
#   sh PORT.give-back [USER]    USER is an administrator, if the user default is none. Its password is read from stdin.
#
# Run it for one server at a time, replicas first. It can be run again after an interruption.
set -u
export LC_ALL=C

note() { printf 'give-back: %s\n' "$1" >&2; }

fail() {
  note "$1"
  exit 1
}

leave() { fail "$new_service was not stopped: $1"; }

our_lines() { [ ! -f "$base.conf" ] || grep -E "^($1) " "$base.conf"; } # <pattern of directives>

our_value() { our_lines "$1" | value_in "$1"; }

is_ours_running() { # sets `pid`
  pid=$(on_file "$new_user" "$new_pidfile" head -n 1 2>/dev/null)
  case $pid in '' | *[!0-9]*) return 1 ;; esac
  # shellcheck disable=SC3013  # dash and busybox know -ef
  [ "/proc/$pid/cwd" -ef "$new_dir" ]
}

# --- what the server is now ----------------------------------------------------------------------------------------------

read_login() { # [user]: sets `login`, the arguments of AUTH
  login=$(our_lines requirepass | sed 's/^requirepass //')
  [ $# -gt 0 ] || return 0
  if [ -t 0 ]; then printf 'password of %s: ' "$1" >&2 && stty -echo && trap 'stty echo' EXIT; fi
  IFS= read -r password
  if [ -t 0 ]; then stty echo && echo >&2; fi
  login="$(quoted "$1") $(quoted "$password")"
}

config_of() { printf '%s\n' "$answer" | awk -v name="$1" '$0 == name { at = NR + 2 } NR == at' | tr -cd 'a-z0-9 '; }

lasting_users() { awk '$1 == "user" && $2 !~ /^shardwright:(guard|member:stranger)$/'; }

ask_settings() { # sets `users`, `settings` and `is_admin`; from our configuration, if no login may ask the server
  users=$(our_lines user | lasting_users) settings=$(our_lines 'save|appendfsync') is_admin=
  [ -n "$running" ] && ask_port "$login" 'ACL LIST' 'CONFIG GET save appendfsync shutdown-on-sigterm' || return 0
  printf '%s\n' "$answer" | grep -q '^user default ' && [ -n "$(config_of appendfsync)" ] || return 0
  is_admin=yes on_sigterm=$(config_of shutdown-on-sigterm) points=$(config_of save)
  users=$(printf '%s\n' "$answer" | lasting_users)
  settings=$(printf '%s\n' "save ${points:-\"\"}" "appendfsync $(config_of appendfsync)")
}

lasting_keys() { # by the INFO in `answer`: the keys without an expiry, in all databases
  printf '%s\n' "$answer" | awk -F '[=,]' '/^db[0-9]+:keys=/ { keys += $2 - $4 } END { printf "%.0f\n", keys }'
}

ask_state() { # sets `has_aof`, `old_primary`, `our_keys` and `memory` from the running server
  { ask_port - INFO && [ -n "$(info_of role)" ]; } || { ask_port "$login" INFO && [ -n "$(info_of role)" ]; } ||
    leave "it does not answer INFO ($(printf '%s\n' "$answer" | tail -n 2 | head -n 1 | tr -cd ' -~')). Look at its log"
  [ "$(info_of loading)" = 0 ] || leave "it is loading its data. Run this again when it has"
  has_aof=no old_primary='' our_keys=$(lasting_keys)
  [ "$(info_of aof_enabled)" = 0 ] || has_aof=yes
  [ "$(info_of role)" = master ] || old_primary="$(info_of master_host) $(info_of master_port)"
  memory=$(printf '%s\n' "maxmemory $(info_of maxmemory)" "maxmemory-policy $(info_of maxmemory_policy)")
}

read_state() { # like `ask_state`, for a server that is down: as it would start
  memory=$(our_lines 'maxmemory|maxmemory-policy') has_aof=$new_aof
  # shellcheck disable=SC3013  # dash and busybox know -nt
  if [ -n "$old_is_current" ] && ! [ "$new_dir/.shardwright-started" -nt "$base.old-server" ]; then
    resumed=yes has_aof=no # an interrupted run has asked it before its stop
    [ -z "$old_aof" ] || has_aof=yes
    return 0
  fi
  [ ! -f "$base.conf" ] || has_aof=$(with_guard 'choose_aof; echo "$appendonly"')
  old_primary=$(on_file "$new_user" "$new_dir/started.conf" cat | value_in replicaof | tr -cd 'A-Za-z0-9.:%_ -')
}

name_old_files() { # for the kind of file that our server has. Several old servers may share their directory.
  if [ "$has_aof" = yes ]; then
    [ -n "$old_aof" ] || old_aof=appendonly-$port.aof old_aof_dir=$(old_value appenddirname)
    old_aof_dir=${old_aof_dir:-appendonlydir} old_rdb=
  else
    [ -n "$old_rdb" ] || old_rdb=$(old_value dbfilename)
    old_rdb=${old_rdb:-dump.rdb} old_aof=
  fi
}

save_facts() { # <yes if they describe our server at its stop>: for the next run, and for a deploy after an interruption
  old_is_current=$1
  facts=$(cat "$base.old-server" && for name in old_rdb old_aof old_aof_dir old_primary old_is_current; do
    printf "%s='%s'\n" "$name" "$(eval "printf %s \"\$$name\"" | sed "s/'/'\\\\''/g")"
  done) && printf '%s\n' "$facts" | write_file '' "$base.old-server"
}

# --- the old configuration -----------------------------------------------------------------------------------------------

login_lines() { # also for those that our configuration no longer has
  for name in requirepass ${old_dir:+masterauth masteruser}; do our_lines "$name" || echo "$name \"\""; done
}

has_only_requirepass() { # whether that line says all about `users`
  case $users in '') return 0 ;; *'
'*) return 1 ;; esac
  hash=nopass password=$(our_value requirepass)
  [ -z "$password" ] || hash="#$(printf %s "$password" | sha256sum | cut -d' ' -f1)"
  [ "$(printf '%s\n' "$users" | sed 's/ sanitize-payload//; s/ alldbs//')" = "user default on $hash ~* &* +@all" ]
}

replace_lines() { # <pattern> <lines>: adds to `replaced` and `added`, unless the old configuration has just these lines
  [ "$(printf '%s\n' "$old_lines" | grep -iE "^($1)[[:blank:]]" | sort)" != "$(printf '%s\n' "$2" | sort)" ] || return 0
  replaced="${replaced:+$replaced|}$1" added=$(printf '%s\n' "$added" "$2" | sed '/^$/d')
}

sentinel_lines() { # a Sentinel writes passwords without the quotes that it needs, so they come from our configuration
  state=$(on_file "$new_user" "$new_dir/started.conf" grep -E "^(user|sentinel ($sentinel_state)) ")
  users=$(printf '%s\n' "$state" | lasting_users) state=$(printf '%s\n' "$state" | grep '^sentinel ')
  [ -n "$state" ] || return 0
  name=$(printf '%s\n' "$state" | awk '$2 == "monitor" { print $3 }' | tr -cd 'A-Za-z0-9._-')
  logins=$(our_lines 'sentinel sentinel-(user|pass)' | sed "p; s/^sentinel sentinel-\\([a-z]*\\)/sentinel auth-\\1 $name/")
  replace_lines "sentinel ($sentinel_state${logins:+|(auth|sentinel)-(user|pass)})" "$(printf '%s\n' "$state" "$logins")"
}

return_acl_file() { # <file>: it can't have comments
  was=$(on_file "$old_user" "$1" cat) || return 1
  printf '%s\n' "$users" | grep -q '^user default ' || users=$(printf '%s\n' "$was" | grep '^user default '; printf '%s\n' "$users")
  [ "$was" != "$users" ] || return 0
  as "$old_user" test -e "$1.before-takeover" || copy_file "$old_user" "$1" "$old_user" "$1.before-takeover" || return 1
  printf '%s\n' "$users" | write_file "$old_user" "$1"
}

not_written() { # <file> <what to do with the lines> <lines>
  printf '%s\n' "$3" | write_file '' "$base.old-lines"
  shown=$(printf '%s\n' "$3" | grep -vE '^(user|requirepass|masterauth|sentinel) ' | tr '\n' ';' | tr -cd ' -~')
  problem="$1 can't be changed. $2 the lines of $base.old-lines, and run this again${shown:+ ($shown)}"
  return 1
}

write_config() { # with `replaced` and `added`
  former=$(former_primary "$added")
  amend_old_config "$replaced${former:+${replaced:+|}$former}" "$added" && return 0
  removals=${replaced:+Remove its users, and the state of a Sentinel. }
  removals=$removals${former:+Remove its lines with replicaof or slaveof, also in included files. }
  not_written "$old_config" "${removals}Add at its end" "$added"
}

return_config() { # sets `problem` if it fails
  replaced='' added=''
  if [ -z "$old_config" ]; then return 0; fi
  read_old_config || { problem="$old_user can't read $old_config, or a file that it includes" && return 1; }
  if [ -n "$resumed" ]; then # only its role may be missing
    added=$(differing "$(data_lines)")
    write_config
    return
  fi
  added=$(differing "$(data_lines && printf '%s\n' "$settings" "$memory" && { [ ! -f "$base.conf" ] || login_lines; })")
  [ -n "$old_dir" ] || sentinel_lines
  acl_file=$(old_value aclfile)
  if [ ! -f "$base.conf" ]; then
    :
  elif [ -n "$acl_file" ]; then
    acl_file=$(in_old_dir "$acl_file")
    return_acl_file "$acl_file" || not_written "$acl_file" 'Replace its text by' "$users" || return 1
  elif [ -n "$(old_value user)" ] || ! has_only_requirepass; then
    replace_lines user "$users"
  fi
  write_config
}

# --- before the stop -----------------------------------------------------------------------------------------------------

check_tls() {
  [ -n "$old_config" ] && [ -f "$base.conf" ] || return 0
  was=$(old_value tls-port) now=$(our_value tls-port)
  [ "${now:-0}" = 0 ] || [ "$was" = "$now" ] || leave "it has tls-port $now, and $old_config does not. First set up TLS there"
}

check_saving() { # `answer` is its INFO
  if [ "$has_aof" = no ]; then
    [ -n "$is_admin" ] || leave "only an administrator can make it save its data. Name one: sh $base.give-back USER"
    return 0
  fi
  [ "$(info_of aof_last_write_status)" = ok ] ||
    leave "it can't write its append-only file. Look at its log, and at the free space in $new_dir"
  parts=$(aof_parts "$new_user" "$new_dir/appendonlydir/appendonly.aof.manifest") || parts=
  for part in ${parts:-appendonly.aof.manifest}; do
    on_file "$new_user" "$new_dir/appendonlydir/$part" true ||
      leave "$new_dir/appendonlydir lacks a file. Send it BGREWRITEAOF, and run this again"
  done
}

check_old_directory() {
  file=dump.rdb
  [ "$has_aof" = no ] || file=appendonlydir
  needed=$(kib_of "$new_user" "$new_dir" "$file") free=$(free_kib "$old_dir")
  [ "${free:-0}" -ge "$needed" ] ||
    leave "its data needs $((needed / 1024)) MiB, and $old_dir has $((${free:-0} / 1024)) MiB free. Make room there"
  in_directory "$old_user" "$old_dir" test -w . || leave "$old_user can't write to $old_dir"
}

check_port_is_free() { # of a server that is down
  [ -f "$base.conf" ] || return 0
  ask_port '' PING
  [ $? = 1 ] || fail "another process answers on port $port. If it is the old server, it has other data than ours: save what \
you need of it, stop it, and run this again"
}

prepare() {
  users='' settings='' memory='' is_admin=''
  [ -n "$running" ] || check_port_is_free
  read_old_config && check_tls
  if [ -n "$old_dir" ]; then
    ask_settings
    if [ -n "$running" ]; then ask_state && check_saving; else read_state; fi
    [ -n "$is_admin$resumed" ] || note "the server was not asked for its users and save points; those of cluster.yml go back"
    name_old_files
    check_old_directory
  fi
  return_config || leave "$problem"
}

# Not by its service, which would kill it after a time. If it can't save its data, it keeps running.
stop_ours() {
  if [ -n "$old_dir" ]; then
    [ "$has_aof" = yes ] || { ask_port "$login" 'CONFIG SET shutdown-on-sigterm save' 'CONFIG GET shutdown-on-sigterm' &&
      [ "$(config_of shutdown-on-sigterm)" = save ]; } || leave "it refuses CONFIG SET. Name an administrator: sh $base.give-back USER"
    with_guard 'handover "$1"' "$port"
    ask_state # it may be a replica now
    save_facts yes || leave "$base.old-server can't be written"
  fi
  terminate "$new_user" "$pid" && await_end && return 0
  save_facts ''
  [ "$has_aof" = yes ] || ask_port "$login" "CONFIG SET shutdown-on-sigterm $(quoted "${on_sigterm:-default}")"
  leave "it has not ended after SIGTERM, probably because it can't save. Look at its log, and at the free space in $new_dir"
}

await_end() { # a server that still serves 5 s later, and waits for no replica, has given up
  began=$(uptime_seconds) asked_at=$began
  while [ -e "/proc/$pid/exe" ]; do
    now=$(uptime_seconds)
    [ $((now - began)) -lt 3600 ] || return 1
    if [ -n "$old_dir" ] && [ $((now - asked_at)) -ge 5 ]; then
      asked_at=$now
      ! { ask_port - INFO && [ -n "$(info_of role)" ] && [ -z "$(info_of shutdown_in_milliseconds)" ]; } || return 1
    fi
    sleep 0.02 2>/dev/null || sleep 1
  done
}

# --- after the stop ------------------------------------------------------------------------------------------------------

set_aside() { # <file of the old server>: it is kept as it was at the takeover
  [ ! -d "${1%/*}" ] || in_directory "$old_user" "${1%/*}/" \
    sh -c '[ ! -e "$1" ] || [ -e "$1.before-takeover" ] || mv "$1" "$1.before-takeover"' sh "./${1##*/}"
}

keeps_nothing() { [ -z "$old_aof" ] && [ "$(printf '%s\n' "$settings" | grep '^save ')" = 'save ""' ]; }

return_data() {
  if [ -n "$old_aof" ]; then
    aofs=$old_dir/$old_aof_dir
    for name in $(aof_parts "$old_user" "$aofs/$old_aof.manifest" 2>/dev/null) "$old_aof.manifest"; do
      set_aside "$aofs/$name" || return 1
    done
    copy_aof "$new_user" "$new_dir/appendonlydir" appendonly.aof "$old_user" "$aofs" "$old_aof" || return 1
  else
    set_aside "$old_dir/$old_rdb" || return 1
    { [ -z "$running" ] && keeps_nothing && ! on_file "$new_user" "$new_dir/dump.rdb" true; } ||
      copy_file "$new_user" "$new_dir/dump.rdb" "$old_user" "$old_dir/$old_rdb" || return 1
  fi
  [ -n "$old_nodes" ] || return 0
  nodes=$(in_old_dir "$old_nodes")
  set_aside "$nodes" && copy_file "$new_user" "$new_dir/nodes.conf" "$old_user" "$nodes"
}

resume_ours() { # <why>: our files are still complete
  [ -n "$running" ] || fail "$1. The data is unchanged in $new_dir"
  resume_new >/dev/null || fail "$1. $new_service does not start again either; the data is unchanged in $new_dir. Deploy again"
  fail "$1. $new_service runs again"
}

check_old_server() { # sets `problem` if the old service has not started as our server was
  start_old || { problem="$old_unit did not start: see  journalctl -u $old_unit" && return 1; }
  [ -n "$old_dir" ] && [ -f "$base.conf" ] || return 0
  await_loading 30
  [ $? != 1 ] || { problem="$old_unit does not listen at our address: see  journalctl -u $old_unit" && return 1; }
  [ -n "$(info_of role)" ] || { note "$old_unit does not answer INFO: check its role and its keys yourself" && return 0; }
  role=master aof=0
  [ -z "$old_primary" ] || role=slave
  [ -z "$old_aof" ] || aof=1
  [ -z "$old_nodes" ] || role=$(info_of role)
  problem="$old_unit has started with role:$(info_of role) and aof_enabled:$(info_of aof_enabled), wanted $role and $aof. \
Remove the options from its command line that override ${old_config:-these}"
  [ "$(info_of role) $(info_of aof_enabled)" = "$role $aof" ] || return 1
  [ "$role" != master ] || old_keys=$(lasting_keys) # a replica may be in the middle of a full copy
  ! keeps_nothing || in_directory "$old_user" "$old_dir" rm -f "./$old_rdb" # a later start would bring back old keys
}

# Clients write until the stop, and from the start on. So the numbers may differ, and starting ours again would lose writes.
compare_keys() {
  [ -n "$our_keys" ] && [ -n "$old_keys" ] || return 0
  counts="$old_unit has $old_keys keys without an expiry, and our server had $our_keys"
  [ $((old_keys * 2)) -ge "$our_keys" ] || fail "$counts. Unless clients have deleted them, it has not loaded the data in \
$old_dir: see  journalctl -u $old_unit  and the options of its command line. Our files are kept in $new_dir/given-back.*"
  echo "$counts"
}

tell_how_to_start() {
  echo "port $port is free, and its data is back: start the old server as you did before"
  [ -n "$old_dir" ] || return 0
  options=$(data_lines | sed 's/^/--/' | tr '\n' ' ' | tr -cd ' -~')
  if [ -n "$old_config" ]; then
    echo "no option of its command line may contradict these: $options"
  else
    echo "it has no configuration file, so give it its users and passwords, and these options: $options"
  fi
  [ -z "$our_keys" ] || echo "it had $our_keys keys without an expiry: once it runs, compare that with INFO keyspace"
  ! keeps_nothing || echo "it keeps nothing on disk: once it runs, delete the snapshot in its directory"
}

give_back() { # [user]
  exec 9<"${base%/*}"
  flock -n 9 || fail "a takeover or another give-back is at work on this host; run this again when it has ended"
  trap : INT # `return_server` decides whether it ends
  (return_server "$@") 9<&-
}

return_server() {
  # shellcheck source=/dev/null
  . "$base.old-server"
  running='' resumed='' settings='' has_aof=yes our_keys='' old_keys=''
  read_login "$@"
  trap '' HUP PIPE # the server must not stay down because the connection broke
  if [ -e "$base.taken-over" ]; then
    ! is_ours_running || running=yes
    prepare
    trap '' INT # nor because of Ctrl-C
    if [ -n "$running" ]; then stop_ours; else save_facts yes; fi
    [ ! -e "$base.conf" ] || stop_new || fail "$new_service did not stop"
    return_config || resume_ours "$problem"
    [ -z "$old_dir" ] || return_data || resume_ours "the data was not copied to $old_dir"
  fi
  release_old || fail "the old service can't be enabled; run this again"
  [ ! -e "$base.conf" ] || disable_new || fail "$new_service can't be disabled; run this again"
  if [ -z "$old_unit" ]; then
    tell_how_to_start
  elif check_old_server; then
    echo "$old_unit runs on port $port again"
  else
    # An earlier run may have started the old server, and then our files are older than its own.
    { [ -n "$running" ] && hold_old && settle_old && retire_old; } || fail "$problem. Then run this again"
    resume_ours "$problem"
  fi
  in_directory "$new_user" "$new_dir" sh -c 'aside=$(mktemp -d given-back.XXXXXX) &&
    for name in dump.rdb appendonlydir nodes.conf started.conf; do [ ! -e "$name" ] || mv "$name" "$aside"; done'
  rm -f "$base.old-lines"
  forget_takeover
  compare_keys
}
