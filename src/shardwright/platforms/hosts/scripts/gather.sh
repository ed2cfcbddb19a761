# shellcheck shell=sh disable=SC2153,SC2154 # other_users.sh, reason.sh, selinux.sh, cgroups.sh and program.sh stand before it
# Inspects a host and changes nothing. Runs in dash and busybox. Prints one fact per line, with tabs between the fields.
#
# Run as: sh -c "$SELF" gather main. SELF is this text; the SW_* variables say what to inspect (lists: one item per line).
# One process runs all parts, for as long as it makes progress. If it stands still, each missing part runs again in its own.
# A part that does not finish is reported as `silent <part> <why>`: `late` if it stood still, as on a hung mount; `slow` if the
# whole look has used up SW_LOOK_SECONDS, as on a host that is short of CPU; else its exit code. The script itself never fails.
# Every deploy runs it on every host, and most of its time goes into starting processes. So it starts few.

tab='	'
newline='
'

say() {
  line=$1
  shift
  for field in "$@"; do line="$line$tab$field"; done
  printf '%s\n' "$line"
}

each() { # <list> <function>: the function is called with every line of the list
  IFS=$newline
  set -f
  for item in $1; do
    unset IFS
    set +f
    "$2" "$item"
  done
  unset IFS
  set +f
}

read_first() { # FILE; what an earlier file held is forgotten first: where there is no file, nothing is read
  first=
  IFS= read -r first 2>/dev/null <"$1" || [ -n "$first" ]
}

read_theirs() { # FILE in a directory that a server can write: like `read_first`
  first=
  [ -f "$1" ] && first=$(with_file "$1" first_line 2>/dev/null)
}

# The function of other_users.sh misses this setting in dash, whose `read` gets no end of the line from /proc/sys.
if read_first /proc/sys/fs/protected_hardlinks && [ "$first" = 1 ]; then is_no_foreign_hard_link() { :; }; fi

first_line() { { IFS= read -r first || [ -n "$first" ]; } && printf %s "$first"; }

as_field() { # <text that another user has chosen>: sets `field`, which can't pass for further fields or facts
  field=$1
  case $1 in *"$tab"* | *"$newline"*) field=$(printf %s "$1" | tr '\t\n' '??') ;; esac
}

part_base() {
  me=$(id) # uid=0(root) gid=...; a user may have no name
  me=${me#uid=} name=
  me=${me%% gid=*}
  case $me in *\)) name=${me#*\(} ;; esac
  uid=${me%%\(*}
  say uid "$uid" "${name%\)}"
  if [ -r /etc/os-release ]; then
    # shellcheck disable=SC1091
    (. /etc/os-release && say os "${ID-}" "${ID_LIKE-}" "${PRETTY_NAME-}" &&
      say release "${VERSION_ID-}" "${UBUNTU_CODENAME:-${VERSION_CODENAME-}}")
  else
    say os "$(uname -s)" "" ""
  fi
  if [ -d /run/systemd/system ]; then say init systemd
  elif [ -x /sbin/openrc-run ] && [ -e /run/openrc/softlevel ]; then say init openrc
  else say init none; fi
  for program in ${SW_SYSTEM_PROGRAMS-}; do
    command -v "$program" >/dev/null || [ -x "/usr/sbin/$program" ] || [ -x "/sbin/$program" ] || say no-program "$program"
  done
  date "+epoch$tab%s$tab%N"
  awk 'BEGIN {
    while ((getline < "/proc/meminfo") > 0) {
      if ($1 == "MemTotal:") print "memory\t" $2
      if ($1 == "MemAvailable:") print "available\t" $2
      if ($1 == "CommitLimit:" || $1 == "Committed_AS:") commit = commit "\t" $2
    }
    if ((getline < "/proc/sys/vm/overcommit_memory") > 0 && $1 == 2) print "commit" commit
    while ((getline < "/proc/vmstat") > 0) if ($1 == "oom_kill") kills = $2
    while (kills > 0 && ("dmesg 2>/dev/null" | getline) > 0) {
      if (!sub(/.*oom-kill:.*,task_memcg=/, "")) continue
      group = $0; sub(/,task=.*/, "", group); sub(/.*,pid= */, "")
      print "oom-victim\t" ($0 + 0) "\t" group
    }
    getline reserved < "/proc/sys/net/ipv4/ip_local_reserved_ports"
    if ((getline < "/proc/sys/net/ipv4/ip_local_port_range") > 0) print "outgoing\t" $1 "\t" $2 "\t" reserved
    while ((getline < "/proc/net/fib_trie") > 0) {
      if ($1 == "|--") a = $2
      if (/host LOCAL/ && !said[a]++) print "address\t" a
    }
    while ((getline < "/proc/net/if_inet6") > 0) {
      print "address\t" $1
      if ($5 ~ /[4567c-f].$/) print "tentative\t" $1 # flag 40
    }
  }'
  # shellcheck disable=SC3045  # dash and busybox know -H and -n
  say files "$(ulimit -H -n 2>/dev/null)"
  if [ -f /usr/sbin/policy-rc.d ] && grep -q 'shardwright: temporary' /usr/sbin/policy-rc.d; then say policy-leftover; fi
  # drill.sh leaves this directory while a host is cut off. A process drill needs none: the service manager restarts the server.
  base=/run
  if [ "$uid" != 0 ]; then base=${XDG_RUNTIME_DIR:-/tmp}; fi
  drill=$base/shardwright-drill-$uid-$SW_CLUSTER
  # shellcheck disable=SC3067  # dash and busybox know -O
  if [ -O "$drill" ] && [ ! -L "$drill" ] && [ -f "$drill/script" ] && ! grep -q '^SW_KIND=process$' "$drill/script"; then say drill "$drill"; fi
}

debs() { # <package>...
  dpkg-query -W -f '${Package} ${db:Status-Abbrev} ${Version}\n' -- "$@" 2>/dev/null |
    awk '$2 ~ /^h/ { print "held\t" $1 } $2 ~ /^.i$/ { print "package\t" $1 "\t" $3 }'
}

one_rpm() { rpm -q --qf 'package\t%{NAME}\t%{VERSION}-%{RELEASE}\n' "$1" 2>/dev/null | grep '^package'; }
one_apk() { apk info -e "$1" >/dev/null 2>&1 && say package "$1" "$(apk info -v -e "$1" 2>/dev/null | head -n 1)"; }

part_engine() {
  if [ -n "$SW_PACKAGES" ]; then
    # shellcheck disable=SC2086
    if [ -e /etc/debian_version ]; then debs $SW_PACKAGES # other systems have packages of dpkg, too
    elif command -v rpm >/dev/null; then each "$SW_PACKAGES" one_rpm
    elif command -v apk >/dev/null; then each "$SW_PACKAGES" one_apk; fi
  fi
  if [ -x "$SW_SERVER" ]; then
    version=$(engine_version 2>&1)
    say engine "${version%%"$newline"*}" "$(readlink -f "$SW_SERVER")"
  elif [ -e "$SW_SERVER" ]; then say engine "it is there and can't be executed: look at its mount (noexec) and mode"; fi
  [ -z "${SW_PROGRAM-}" ] || program_flaws
  if [ -n "$SW_BUNDLE_CURRENT" ] && [ -L "$SW_BUNDLE_CURRENT" ]; then
    say bundle-current "$(readlink "$SW_BUNDLE_CURRENT")"
  fi
}

one_loader() { # of an instance: the directives that it started with, and modules whose files are gone
  pid=$(one_pidfile "$1")
  [ -n "$pid" ] || return 0
  pidfile=${1##*|}
  if read_theirs "${pidfile%/*}/directives"; then say directives "${1%%|*}" "$first"; fi
  for module in $SW_MODULES; do
    ! grep -qsF " $(readlink -f "$module") (deleted)" "/proc/$pid/maps" || say module-replaced "${1%%|*}" "$module"
  done
}

module_files() {
  for module in $SW_MODULES "$SW_PACKAGED_MODULES"/*.so; do [ ! -f "$module" ] || say module "$module"; done
  [ -z "$SW_MODULES" ] || each "$SW_INSTANCES" one_loader
}

absent_signs() { # the commands of which the program or a module does not even have the name
  for sign in ${SW_SIGNS-}; do
    searched=${sign#*:}
    : "${searched:=$SW_SERVER}"
    [ ! -f "$searched" ] || grep -qs "${sign%%:*}" "$searched" || say absent-sign "$sign"
  done
}

one_named_path() { describe_path "$SW_USER" "${1%% *}" "${1#* }" "$SW_ROTATION"; }

one_log_directory() { # its path without links; and its label, if SELinux keeps logrotate from files with that
  closed=
  if is_enforcing && context=$(stat -L -c %C "$1" 2>/dev/null); then
    verdict system_u:system_r:logrotate_t:s0 "$context" file rename
    [ "$verdict" != denied ] || { type_of "$context" && closed=$type; }
  fi
  as_field "$(readlink -m "$1" 2>/dev/null)"
  say log-directory "$1" "${field:-$1}" "$closed"
}

log_directories() {
  [ -n "${SW_LOG_DIRECTORIES-}" ] || return 0
  each "$SW_LOG_DIRECTORIES" one_log_directory
  [ -d /run/systemd/system ] || return 0
  systemctl show -p LoadState,ProtectSystem,ProtectHome,PrivateTmp,ReadWritePaths,BindPaths logrotate.service |
    while IFS='=' read -r property value; do say logrotate "$property" "$value"; done
}

part_paths() {
  each "${SW_NAMED_PATHS-}" one_named_path
  log_directories
  module_files
  absent_signs
  [ -z "${SW_DH_PARAMETERS-}" ] || servers_read "$SW_DH_PARAMETERS" || say dh-unreadable yes
  IFS=$newline
  set -f
  # shellcheck disable=SC2086
  set -- $SW_PATHS
  [ $# -gt 0 ] || return 0
  stat -c "path$tab%n$tab%F$tab%a$tab%U$tab%G" -- "$@"
  for path in "$@"; do # not a named pipe, which would never end
    shift
    [ ! -f "$path" ] || set -- "$@" "$path"
  done
  [ $# -gt 0 ] || return 0
  sha256sum -- "$@" | while read -r line; do say sum "${line%% *}" "${line#*  }"; done
}

part_user() {
  [ -n "$SW_USER" ] || return 0
  if entry=$({ getent passwd "$SW_USER" || grep "^$SW_USER:" /etc/passwd; } 2>/dev/null); then
    ids=${entry#*:*:} entry=${entry#*:*:*:*:}
    say user "$SW_USER" "${entry%%:*}" "${ids%%:*}"
  fi
  if [ -n "${SW_USER_ID-}" ] && entry=$({ getent passwd "$SW_USER_ID" || grep "^[^:]*:[^:]*:$SW_USER_ID:" /etc/passwd; } 2>/dev/null); then
    say id-holder "${entry%%:*}"
  fi
  if { getent group "$SW_USER" || grep "^$SW_USER:" /etc/group; } >/dev/null 2>&1; then say group "$SW_USER"; fi
}

needs_servers_user() { # <directory>. Until that user exists, root looks as far as it can.
  [ "$SW_USER" ] && [ "$own_uid" = 0 ] && ! can_list "$1" && id "$SW_USER" >/dev/null 2>&1
}

look_as_servers() { # <part> <its argument>: a look that fails must not pass for an empty directory
  # It runs in a session of its own, which our limits do not reach. So it has its own limit, and must not hold our output open.
  facts=$(as_account "$SW_USER" timeout -s KILL "$SW_LOOK_SECONDS" sh -c "$SELF" gather "$@" 2>/dev/null) || {
    as_field "as $SW_USER, exit code $?: $(as_account "$SW_USER" true 2>&1)"
    say silent instances "${field%: }"
    return
  }
  printf '%s\n' "$facts"
}

one_instance() { # name|config|data|started|pidfile
  name=${1%%|*} rest=${1#*|}
  config=${rest%%|*} rest=${rest#*|}
  data=${rest%%|*} rest=${rest#*|}
  started=${rest%%|*} pidfile=${rest#*|}
  if needs_servers_user "$data"; then
    look_as_servers instance "$1"
    return
  fi
  as_field "$(cd "$data" 2>/dev/null && pwd -P)"
  say data "$name" "$field"
  [ ! -d "$data" ] || stat -c "size$tab$name$tab%n$tab%s" -- "$data/dump.rdb" "$data/nodes.conf" "$data/appendonly.aof"
  if read_theirs "$data/.shardwright-node"; then
    say mark "$name" "$first"
  elif [ -s "$data/.shardwright-node" ]; then
    say unread-mark "$name" "$(stat -c %U "$data/.shardwright-node")"
  fi
  mark=$first has_pidfile='' runs=yes
  if read_theirs "$pidfile"; then has_pidfile=yes; fi
  pid=$first
  if [ -z "$has_pidfile" ] || [ ! -d "/proc/$pid" ]; then
    runs=
    for snapshot in "$data/dump.rdb" "$data"/appendonlydir/*.base.rdb; do
      [ -s "$snapshot" ] && say written "$name" "$(with_file "$snapshot" head -c 99 | tr -c ' -~' ' ')" && break
    done
    # A node that is alone lists only itself, and its line ends before any slot.
    if [ -s "$data/nodes.conf" ] && with_file "$data/nodes.conf" head -c 4096 |
      awk '$1 != "vars" { nodes++; own = $3 == "myself,master" && NF == 8 } END { exit !(nodes == 1 && own) }'; then
      say no-peers "$name"
    fi
  fi
  [ -z "$mark" ] || saved_data "$data" "$mark" "$runs"
  for manifest in "$data"/appendonlydir/*.manifest; do
    [ ! -s "$manifest" ] || say manifest "$name"
  done
  if [ ! -f "$config" ] && read_theirs "$data/.shardwright-evicts-from"; then say evicts-from "$name" "${first:-none}"; fi
  [ ! -r "$config" ] || say logins "$name" "$(grep -E '^(requirepass|user) ' "$config" | sha256sum)"
  # The directives and users of earlier files, and of this one: a deploy may replace it without a further look.
  named=
  [ ! -f "${config%.conf}.named" ] || named=$(tr '\n' ' ' <"${config%.conf}.named")
  [ ! -f "$config" ] || awk -v n="$name" -v named="$named" '/^[a-z]/ { named = named " " $1 }
    /^user / && $2 !~ /^default$|^shardwright:member:/ { named = named " user:" $2 }
    /^# pending: / { named = named substr($0, 11) }
    /^([A-Za-z]|# appendonly is being switched)/ { line = $0; gsub(/\t/, " ", line)
      if ($1 == "user" && line !~ /[<>"\047]/) gsub(/ [#!][^ ]*/, "", line) # its rights, unless it may have a password
      else if (tolower($1) ~ /^(user|sentinel)$|pass|auth$/) line = $1 # no secret leaves the host
      print "config-line\t" n "\t" line }
    $1 == "appendonly" { v = $2 } $1 == "port" { plain = $2 } $1 == "tls-port" { tls = $2 }
    /^(cluster-|replica-|sentinel )announce-ip / { gsub(/"/, ""); print "announces\t" n "\t" $NF }
    $1 == "requirepass" && $2 ~ /^restoring-[0-9a-f]+$/ && length($2) == 74 { print "restoring\t" n }
    END { print "named\t" n "\t" named }
    END { if (v != "") print "appendonly\t" n "\t" v; if (plain != "") print "clients\t" n "\t" plain "\t" tls + 0 }' "$config"
  # shellcheck disable=SC2016  # for awk
  with_file "$data/started.conf" awk -v n="$name" '/^# mode: standalone$/ { alone = 1 } /^(replicaof|slaveof) / { follows = 1 }
    /^sentinel monitor / { gsub(/"/, ""); print "saved-primary\t" n "\t" $4 "\t" $5 "\t" $3 }
    /^sentinel known-(replica|slave) / { gsub(/"/, ""); print "saved-replica\t" $4 }
    END { if (alone && !follows) print "alone\t" n }'
  with_file "$data/.shardwright-running" layout
  if [ -n "$has_pidfile" ]; then
    say pidfile "$name" "$pid"
    [ -e "$data/.shardwright-running" ] || say unmarked "$name"
    ! has_lost_aof || say aof-lost "$name"
    { [ ! -d "$data/aside" ] && [ ! -e "$data/.shardwright-cut-off/alone" ]; } || say aside "$name"
  fi
  first=
  if [ -n "$started" ] && read_theirs "$started"; then say started "$name" "$first"; fi
}

has_lost_aof() { # whether the server $pid writes to an append-only file that its next start would not find in $data
  case $pid in '' | *[!0-9]*) return 1 ;; esac
  # shellcheck disable=SC2010  # one process, however many clients there are
  open_aof=$(ls -l "/proc/$pid/fd" 2>/dev/null | grep '^l-w.*/appendonly\.aof\.[0-9]*\.incr\.aof') || return 1
  case $open_aof in *' (deleted)') return 0 ;; esac
  [ ! -s "$data/appendonlydir/appendonly.aof.manifest" ]
}

layout() { # of the instance $name, from its mark on stdin. The first line is the token of its start.
  read -r token && as_field "$token" && say token "$name" "$field"
  while read -r key value; do
    [ -z "$value" ] || say layout "$name" "$key" "$value"
  done
}

part_instance() { one_instance "$instance"; }

beside() { # <a configuration>: what the guard noted beside the configurations, of ports that are not asked for, too
  for note in "${1%/*}"/*.expected; do
    [ -f "$note" ] || continue
    read_first "$note"
    note=${note%.expected}
    case $first in 'shardwright '*) ;; *) first= ;; esac
    say adopted "${note##*/}" "$first"
    if read_first "$note.conf"; then
      case $first in '# Sentinel '*) say sentinel-port "${note##*/}" ;; esac
    fi
  done
  for note in "${1%/*}"/*.old-server; do
    read_first "$note" || continue
    note=${note%.old-server} stage=begun
    [ ! -e "$note.taken-over" ] || stage=copied
    say takeover "${note##*/}" "$stage" "${first#*:}"
  done
  for note in "${1%/*}"/*.sidecar; do
    read_first "$note" || continue
    note=${note##*/}
    say sidecar "${note%.sidecar}" "$first"
  done
  note=${1%/*}/${SW_KEY_RECORD-}
  if [ -f "$note" ] && read_first "$note"; then say key-record "$first"; fi
}

service_files() { # <file>...: the header decides, as the servers of a cluster a-haproxy have the unit name of the proxies of a
  for service_file in "$@"; do
    [ -f "$service_file" ] && [ -r "$service_file" ] || continue
    # shellcheck disable=SC2094  # `say` only prints the name
    while IFS= read -r header; do
      case $header in
        "# Written by shardwright for cluster $SW_CLUSTER:"*) say service-file "$service_file" ;;
        '' | '#'*) continue ;;
      esac
      break
    done <"$service_file"
  done
}

certificates_in() { # FILE: without keys and other text; lines end in |
  sed -n '/BEGIN CERTIFICATE/,/END CERTIFICATE/p' "$1" | tr -d '\r\t' | tr '\n' '|'
}

part_trust() { # whom the servers trust and what they show
  [ -s "$SW_CA" ] || return 0
  say trust "$(certificates_in "$SW_CA")" "$(certificates_in "${SW_CA%/*}/server.pem")"
  of_key=$(openssl pkey -in "${SW_CA%/*}/server.pem" -passin pass: -pubout 2>/dev/null) || true
  of_certificate=$(openssl x509 -in "${SW_CA%/*}/server.pem" -noout -pubkey 2>/dev/null) || true
  [ "$of_key" = "$of_certificate" ] || say wrong-key yes
}

part_instances() {
  each "$SW_INSTANCES" one_instance
  config=${SW_INSTANCES#*|}
  beside "${config%%|*}"
  service_files "/etc/systemd/system/shardwright-$SW_CLUSTER"-*@.service "/etc/init.d/shardwright-$SW_CLUSTER"-*
  left_data
}

part_nodes() { # by our own script there, which knows whole lists of nodes from damaged ones; an old one says nothing
  # shellcheck disable=SC2016  # for awk
  with_file "$SW_GUARD" awk -F '[ =]' '/^outside([ =]|$)/ { print "outside\t" $2 }
    /^[a-z_]+=|^# version: / { head = head "guard-header\t" $0 "\n" }
    /^# version: / { printf "%s", head; told = 1 }
    END { if (!told) printf "%s", head }
    /^# resolved: / { print "resolved\t" $3 "\t" $4 }' || return 0
  [ -x "$SW_GUARD" ] || return 0
  # shellcheck disable=SC2086
  each "$(run_script "$SW_GUARD" nodes $SW_NODES)" one_node_fact
}

one_node_fact() { case $1 in nodes"$tab"* | moved"$tab"* | unwatched"$tab"*) printf '%s\n' "$1" ;; esac }

one_service() { # OpenRC
  if rc-service "$1" status >/dev/null 2>&1; then say openrc "$1" started; else say openrc "$1" stopped; fi
}

part_services() {
  if [ -d /run/systemd/system ]; then
    # shellcheck disable=SC2086
    set -- $SW_UNITS
    wanted=LoadState,ActiveState,MainPID,UnitFileState,NRestarts,NeedDaemonReload,Result,FragmentPath,DropInPaths
    # systemctl gives up on a systemd that is too busy to answer. That does not mean that no service runs.
    properties=$(systemctl show -p "$wanted" -- "$@") || say silent services $?
    printf '%s\n\n' "$properties" | while IFS= read -r line && [ $# -gt 0 ]; do
      if [ -n "$line" ]; then
        printf 'unit\t%s\t%s\n' "$1" "$line"
        block="${block-} $line "
        continue
      fi
      # If one of our services does not start, its log has the cause.
      case $1${block-} in
        *' ActiveState=active '* | *' ActiveState=inactive '*) ;;
        shardwright-*' NRestarts=0 '*' ActiveState=activating '*) ;;
        shardwright-*) printf 'unit\t%s\tWords=%s\n' "$1" "$(reason "$1" | tr '\n\t' '  ')" ;;
      esac
      block=
      shift
    done
  elif command -v rc-service >/dev/null; then
    # shellcheck disable=SC2086
    each "$(printf '%s\n' $SW_UNITS)" one_service
  fi
}

owners() { # <directory of descriptors>...: which process has which of $inodes
  # shellcheck disable=SC2012
  ls -l "$@" 2>/dev/null |
    awk -v list="$inodes" -v only="$1" '
      BEGIN { n = split(list, i, " "); for (k = 1; k <= n; k++) want["socket:[" i[k] "]"] = i[k]; split(only, d, "/"); pid = d[3] }
      /^\/proc\// { split($1, d, "/"); pid = d[3] }
      $NF in want && !said[pid, $NF]++ { print "socket\t" want[$NF] "\t" pid }'
}

part_listeners() { # and connections that have a port on which nobody listens: a server can't start while they last
  set -- /proc/net/tcp
  [ ! -r /proc/net/tcp6 ] || set -- "$@" /proc/net/tcp6
  listening=$(awk -v ports="$SW_PORTS" '
    BEGIN { n = split(ports, p, " "); for (i = 1; i <= n; i++) want[p[i]] = 1 }
    $4 == "0A" || ($4 ~ /^0[12]$/ && $10 != 0) {
      k = split($2, a, ":"); if (!(a[k] in want)) next
      line = "listen\t" a[k] "\t" $10 "\t" a[1]
      if ($4 == "0A") { print line; heard[a[k]] } else connected[a[k]] = line
    }
    END { for (port in connected) if (!(port in heard)) print connected[port] }' "$@" 2>/dev/null)
  [ -n "$listening" ] || return 0
  printf '%s\n' "$listening"
  inodes=
  each "$listening" one_inode
  # Look at our own servers first: going through all processes takes long.
  set --
  for pid in $(each "$SW_INSTANCES" one_pidfile); do set -- "$@" "/proc/$pid/fd"; done
  found=
  [ $# -eq 0 ] || found=$(owners "$@")
  for inode in $inodes; do
    case $found in *"socket$tab$inode$tab"*) continue ;; esac
    found=$(owners /proc/[0-9]*/fd)
    break
  done
  printf '%s\n' "$found"
}

one_inode() { # of a line of a listener: adds its third field to $inodes
  rest=${1#*"$tab"}
  rest=${rest#*"$tab"}
  inodes="$inodes ${rest%%"$tab"*}"
}

one_holder() { # a process that has one of the ports
  case $1 in socket"$tab"*) printf '%s\n' "${1##*"$tab"}" ;; esac
}

process_owner() { # of $pid: sets `uid`, `gid` and `groups`. The real IDs: a user's setuid program is not a process of root.
  uid='' gid='' groups=''
  while read -r key value; do
    case $key in
      Uid:) uid=${value%%"$tab"*} ;;
      Gid:) gid=${value%%"$tab"*} ;;
      Groups:) for group in $value; do groups=${groups:+$groups,}$group; done && break ;;
    esac
  done 2>/dev/null <"/proc/$pid/status"
  [ -n "$uid" ] && [ -n "$gid" ]
}

is_contained() { [ "$(readlink "/proc/$pid/ns/pid")" != "$(readlink /proc/self/ns/pid)" ]; }

as_process() { # <command>...: as the owner of $pid, with limits on time and output
  # A late answer ends the part, so that it is reported as silence, and not as an empty answer.
  as_ids "$uid" "$gid" "$groups" timeout -s KILL 25 "$@" | { timeout 20 head -c 4096 || kill -s KILL $$; }
}

# The running program is on stdin, because its file may have been replaced, and its owner may not be able to reach it.
process_version() {
  if [ "$own_uid" = 0 ] && [ "$uid" = 0 ]; then
    # Root of a container is not our root, and the file's owner may have changed the program.
    owner=$(stat -L -c '%u %g' /proc/self/fd/0) || return 1
    uid=${owner% *} gid=${owner#* } groups=
    if [ "$uid" = 0 ] && is_contained; then uid=65534 gid=65534; fi
  fi
  cd / || return 1
  if [ "$uid" = "$own_uid" ]; then /proc/self/fd/0 --version; else as_process /proc/self/fd/0 --version; fi
}

is_our_server() { # whether $pid is in one of our pidfiles, and works in one of our data directories
  case $newline$our_pids$newline in *"$newline$pid$newline"*) ;; *) return 1 ;; esac
  # shellcheck disable=SC3013  # dash and busybox know -ef
  case $SW_INSTANCES in *"|$directory|"*) [ "$directory" -ef "/proc/$pid/cwd" ] ;; *) return 1 ;; esac
}

process_mark() { # of the directory in which $pid works. To become its owner takes many processes.
  if [ "$uid" = "$own_uid" ]; then
    with_file "$directory/.shardwright-node" first_line
  elif ! is_our_server || ! with_file "$directory/.shardwright-node" first_line; then
    cd "/proc/$pid/cwd" && as_process head -n 1 .shardwright-node </dev/null
  fi
}

one_process() {
  pid=$1
  case $listed in *" $pid "*) return 0 ;; esac
  listed="$listed $pid "
  read_first "/proc/$pid/comm" && process_owner || return 0
  program=$(readlink "/proc/$pid/exe") directory=$(readlink "/proc/$pid/cwd")
  version='' mark=''
  case ${program##*/} in *redis-server* | redis-sentinel* | redis-check-rdb* | *valkey-server* | valkey-sentinel* | valkey-check-rdb*)
    # shellcheck disable=SC3013  # dash and busybox know -ef
    if [ -n "${installed-}" ] && [ "/proc/$pid/exe" -ef "$SW_SERVER" ]; then
      version=$installed
    else
      version=$(process_version 2>/dev/null <"/proc/$pid/exe")
      version=${version%%"$newline"*}
    fi ;;
  esac
  [ ! -f "/proc/$pid/cwd/.shardwright-node" ] || mark=$(process_mark 2>/dev/null)
  set --
  for text in "$first" "$directory" "$program" "$version" "$mark"; do
    as_field "$text"
    set -- "$@" "$field"
  done
  say process "$pid" "$@"
  case $SW_INSTANCES in *"|$directory|"*) ;; *) [ -z "$mark" ] || saved_data "$directory" "$5" '' ;; esac
  [ -n "$mark" ] || [ -z "$version" ] || { origin && data_disk; }
  [ -z "$version" ] || cgroup_limits "$pid" 2>/dev/null <"/proc/$pid/cgroup" || :
}

origin() { # of the server $pid, which no deploy has started: its service, its parent, and whether it is in a container
  parent=$(awk '$1 == "PPid:" { print $2 }' "/proc/$pid/status")
  unit='' shown='' others=''
  [ ! -d /run/systemd/system ] || unit=$(awk -F / '/^0::|:name=systemd:/ {
      for (n = 2; n <= NF; n++) if ($n ~ /\.(service|scope)$/) unit = $n
    } END { print unit }' "/proc/$pid/cgroup")
  if [ -n "$unit" ]; then
    shown=$(systemctl show -p MainPID,SourcePath,Names -- "$unit")
    # shellcheck disable=SC2013  # paths without blanks
    for file in $(grep -lsF "/$unit" /proc/[0-9]*/cgroup); do
      case $file in "/proc/$pid/"* | "/proc/$parent/"*) continue ;; esac
      ! grep -sE "^PPid:" "${file%/*}/status" | grep -qvE "[^0-9]$pid\$" || others=yes
    done
  fi
  place=host
  ! is_contained || place=container
  read_first "/proc/$parent/comm"
  as_field "$first"
  say origin "$pid" "$unit" "$parent" "$field" "$others" "$place" "$(printf %s "$shown" | tr '\n' '\t')"
}

one_data() { # of an instance: its data directory without links
  data=${1#*|*|}
  (cd "${data%%|*}" 2>/dev/null && pwd -P)
}

inside() { # processes that work in a data directory, whoever started them; but not a server's children, which save
  # shellcheck disable=SC2012
  ls -l /proc/[0-9]*/cwd 2>/dev/null | places=$(each "$SW_INSTANCES" one_data) awk '
    BEGIN { n = split(ENVIRON["places"], p, "\n"); for (k = 1; k <= n; k++) want[p[k]] = 1 }
    { at = index($0, " -> "); if (!(substr($0, at + 4) in want)) next }
    { left = substr($0, 1, at - 1); sub(/.*\/proc\//, "", left); pids[left + 0] }
    END {
      for (pid in pids) {
        parent = ""
        while ((getline line < ("/proc/" pid "/status")) > 0) if (line ~ /^PPid:/) parent = substr(line, 7) + 0
        if (!(parent in pids)) print pid
      }
    }'
}

part_processes() {
  our_pids=$(each "$SW_INSTANCES" one_pidfile)
  listed=
  each "$our_pids$newline$SW_SEEN_PIDS$newline$(inside)" one_process
}

one_pidfile() { # of an instance. `together` may have read it already.
  case $pidfiles in
    *"$newline${1%%|*}$tab"*) first=${pidfiles#*"$newline${1%%|*}$tab"} first=${first%%"$newline"*} ;;
    *) read_theirs "${1##*|}" || return 0 ;;
  esac
  case $first in *[!0-9]* | '') ;; *) printf '%s\n' "$first" ;; esac
}

one_kernel() {
  if [ ! -e "$1" ]; then say kernel "$1" absent ""; return; fi
  access=read-only
  [ -w "$1" ] && access=writable
  value=
  case $values in *"$newline$1:"*) value=${values#*"$newline$1:"} value=${value%%"$newline"*} ;; esac
  case $value in *\[*\]*) value=${value#*\[} value=${value%%\]*} ;; esac
  say kernel "$1" $access "$value"
}

at_boot() { # <file of sysctl.d>...: which of them sets a kernel setting last at a boot, and to what
  awk -v list="$SW_KERNEL" '
    BEGIN {
      n = split(list, k, "\n"); for (i = 1; i <= n; i++) want[k[i]] = 1
      # If several directories have a file of this name, only the first one counts. Files are read in the order of their names.
      for (i = 1; i < ARGC; i++) { name = ARGV[i]; sub(/.*\//, "", name); if (seen[name]++) ARGV[i] = "" }
    }
    /^[ \t]*[^#; \t].*=/ {
      at = index($0, "="); key = substr($0, 1, at - 1); value = substr($0, at + 1)
      gsub(/[ \t]/, "", key); sub(/^-/, "", key); gsub(/\./, "/", key); gsub(/^[ \t]+|[ \t]+$/, "", value)
      name = FILENAME; sub(/.*\//, "", name); key = "/proc/sys/" key
      if (key in want && name >= last[key]) { last[key] = name; row[key] = value "\t" FILENAME }
    }
    END { for (key in row) print "boot\t" key "\t" row[key] }' "$@"
}

part_kernel() {
  [ -n "$SW_KERNEL" ] || return 0
  # Not `read`, which asks for a byte at a time: below /proc/sys there is a first one only.
  # shellcheck disable=SC2086
  values=$newline$(grep -s '' /dev/null $SW_KERNEL)
  each "$SW_KERNEL" one_kernel
  set --
  for place in /etc /run /usr/local/lib /usr/lib /lib; do
    for file in "$place"/sysctl.d/*.conf; do
      case ${file##*/} in 0-shardwright-* | 60-shardwright-*) continue ;; esac
      [ ! -r "$file" ] || set -- "$@" "$file"
    done
  done
  [ ! -r /etc/sysctl.conf ] || set -- "$@" /etc/sysctl.conf
  [ $# -eq 0 ] || at_boot "$@"
}

one_mount() {
  awk -v t="$1" '$2 == t { print "mounted\t" $2 "\t" $1 "\t" $3 "\t" $4 }' /proc/self/mounts | tail -n 1
  awk -v t="$1" '$1 !~ /^#/ && $2 == t { print "fstab\t" $2 "\t" $1 "\t" $3 "\t" $4 }' /etc/fstab 2>/dev/null | tail -n 1
  note=/run/shardwright-mounts/$(printf %s "$1" | tr / %)
  if [ -f "$note" ]; then { read -r mounted && read -r in_fstab && say mount-note "$1" "$mounted" "$in_fstab"; } <"$note"; fi
  case $(LC_ALL=C timeout -s KILL 2 stat -f -c %T "$1" 2>&1) in *'Stale '*'file handle'*) say stale "$1" ;; esac
}

one_handle() { # of an instance. `stat -f` always asks the file server, where `stat` may answer from a cache.
  data=${1#*|*|} pid=$(one_pidfile "$1")
  case $(LC_ALL=C stat -f -c %T "${data%%|*}" ${pid:+"/proc/$pid/cwd"} 2>&1) in
    *'Stale '*'file handle'*) say stale "${1%%|*}" ;;
  esac
}

part_mounts() {
  each "$SW_MOUNTS" one_mount
  [ -z "$SW_MOUNTS" ] || each "$SW_INSTANCES" one_handle
}

one_disk() { # of the nearest directory that exists, for the path may not be there yet
  place=$1
  while [ -n "$place" ] && [ ! -d "$place" ]; do place=${place%/*}; done
  printf 'path\t%s\n' "$1"
  df -Pk "${place:-/}"
}

one_program() { [ ! -f "$1" ] || [ -x "$1" ] || say not-executable "$1"; }

one_root_only() { # a directory that a deploy without root must write: the nearest one that exists, if only root may
  place=$1
  while [ -n "$place" ] && [ ! -e "$place" ]; do place=${place%/*}; done
  [ -w "${place:-/}" ] || [ "$(stat -Lc %u "${place:-/}")" != 0 ] || say root-only "${place:-/}"
}

one_protected() { # a directory in which root writes scripts or passwords: the first one on its way that others can change
  place=$1
  while [ -n "$place" ] && [ ! -e "$place" ]; do place=${place%/*}; done
  ! is_roots "${place:-/}" || return 0
  printf '%s\n' "$visited" | while IFS= read -r entry; do
    (visited=$entry && visited_is_roots) && continue
    say unprotected "$1" "$entry" "$(stat -c 'owner %U:%G, mode %a' "$entry")"
    break
  done
}

part_disks() {
  [ "$own_uid" != 0 ] || [ -z "$SW_USER" ] || each "$SW_PROTECTED" one_protected
  [ "$own_uid" = 0 ] || each "$SW_PROTECTED" one_root_only
  each "$SW_PROGRAMS" one_program
  each "$SW_DISKS" one_disk | awk '
    /^path\t/ { path = substr($0, 6); row = 0; next }
    ++row == 2 {
      for (f = 1; f <= NF; f++) if ($f ~ /^[0-9]+%$/) { point = $(f + 1); total = $(f - 3); free = $(f - 1) }
      options = ""
      while ((getline mount < "/proc/self/mounts") > 0) { split(mount, m, " "); if (m[2] == point) options = m[4] }
      close("/proc/self/mounts")
      print "disk\t" path "\t" total "\t" free "\t" point "\t" options
    }'
}

activity() { # <pid>: the ID, state and page faults of that process and of all below it
  # A child may end between the listing and the reading. Then only its parent's count for ended children shows its work.
  awk -v top="$1" 'BEGIN {
    for (n = 1; n < ARGC; n++) {
      if ((getline < ARGV[n]) > 0) { pid = pids[n] = $1; sub(/.*\) /, ""); parent[pid] = $2; row[pid] = $1 " " $8 " " $9 }
      close(ARGV[n])
    }
    for (n = 1; n < ARGC; n++) {
      for (pid = pids[n]; pid != top && (pid in parent); pid = parent[pid]) continue
      if (pid == top) print pids[n], row[pids[n]]
    }
  }' /proc/[0-9]*/stat
}

end_when_stalled() { # <pid> <seconds between two looks at it>
  before=unknown sleeper=
  trap 'kill $sleeper; wait; exit' TERM
  while :; do
    sleep "$2" &
    sleeper=$!
    wait "$sleeper" || return
    sleeper=
    # Some awks fail if a process ends while they read its file.
    now=$(activity "$1") || continue
    case $now in
      *' R '* | *' T '*) ;; # it waits for a processor, or was stopped to limit its use of one
      "$before") kill "$1"; return ;;
    esac
    before=$now
  done
}

has_time() { # sets `left`, the seconds that remain for the whole look
  read_first /proc/uptime || first=0
  : "${deadline:=$((${first%%.*} + SW_LOOK_SECONDS))}"
  left=$((deadline - ${first%%.*}))
  [ "$left" -gt 0 ]
}

watched() { # <seconds that it may stand still> <argument>...: runs this script again, after `has_time`. Sets `code`.
  patience=$1
  shift
  limit "$left" sh -c "$SELF" gather "$@" </dev/null &
  worker=$!
  end_when_stalled "$worker" "$patience" >/dev/null &
  watcher=$!
  wait "$worker"
  code=$?
  kill "$watcher"
} 2>/dev/null

attempt() { # <seconds that it may stand still> <part>
  has_time || { say silent "$2" slow; return; }
  watched "$1" "$2"
  case $code in
    0) ;;
    124 | 137 | 143) if has_time; then say silent "$2" late; else say silent "$2" slow; fi ;;
    *) say silent "$2" "$code" ;;
  esac
}

remember() { # <fact>: keeps what later parts would have to start processes for
  case $1 in
    engine"$tab"*) installed=${1#*"$tab"} installed=${installed%%"$tab"*} ;;
    pidfile"$tab"*) pidfiles=$pidfiles$newline${1#*"$tab"} ;;
    socket"$tab"*) SW_SEEN_PIDS=$SW_SEEN_PIDS$newline${1##*"$tab"} ;;
  esac
}

together() { # <part>...: all of them in this process, each named once it is done
  for part in "$@"; do
    found=$("part_$part" || true) || continue
    case $part in engine | instances | listeners) each "$found" remember ;; esac
    printf '%s\n' "$found"
    say did "$part"
  done
}

main() { # <part>...
  has_time
  # `limit` replaces the subshell that calls it, so that a signal to that process reaches the command.
  if timeout -k 1 60 true 2>/dev/null; then limit() { exec timeout -k 1 "$@"; }
  elif timeout 60 true 2>/dev/null; then limit() { exec timeout "$@"; }
  else limit() { shift; exec "$@"; }; fi
  seen=$(watched 2 together "$@")
  printf '%s\n' "$seen"
  SW_SEEN_PIDS=$(each "$seen" one_holder)
  export SW_SEEN_PIDS
  for name in "$@"; do
    case $seen$newline in *"did$tab$name$newline"*) continue ;; esac
    case $name in base | engine | user | paths | starters) seconds=10 ;; *) seconds=5 ;; esac
    # A hung mount silences many parts. Do not wait as long for each of them.
    case $seen in *"${newline}silent$tab"*"${newline}silent$tab"*) seconds=$(((seconds + 1) / 2)) ;; esac
    found=$(attempt "$seconds" "$name")
    printf '%s\n' "$found"
    seen=$seen$newline$found
    SW_SEEN_PIDS=$SW_SEEN_PIDS$newline$(each "$found" one_holder)
  done
  say end
}

pidfiles=
# Only `main` hands this text on in the environment, which the kernel copies for each program.
if [ "$1" != main ]; then text=${SELF-} && unset SELF && SELF=$text; fi

case $1 in
  main) main base engine user paths instances trust nodes services kernel mounts disks selinux listeners processes starters ${SW_SOCKETS:+sockets} ;;
  together)
    shift
    together "$@"
    ;;
  *)
    instance=${2-}
    "part_$1" || true
    ;;
esac
