# shellcheck shell=sh disable=SC2154
# The part of gather.sh that looks at the paths of the servers' Unix sockets, and at their group. It opens none of them.

part_sockets() {
  each "$SW_SOCKETS" one_socket
  if [ "$own_uid" = 0 ] && is_enforcing; then each "$SW_SOCKETS" confined_clients; fi
  [ -n "$SW_SOCKET_GROUP" ] || return 0
  { getent group "$SW_SOCKET_GROUP" || cut -d : -f 1 /etc/group | grep -Fx "$SW_SOCKET_GROUP"; } >/dev/null 2>&1 || return 0
  case " $(id -Gn ${SW_USER:+"$SW_USER"} 2>/dev/null) " in
    *" $SW_SOCKET_GROUP "*) say socket-group member ;;
    *) say socket-group exists ;;
  esac
}

find_listeners() { # <path>: sets `pids`; fails without a socket
  pids=
  [ -S "$1" ] || return 1
  # The kernel lists the path that the listener gave, and /var/run is /run.
  inodes=$(path=$1 awk 'function short(name) { sub(/^\/var\/run\//, "/run/", name); return name }
    $4 == "00010000" && short($8) == short(ENVIRON["path"]) { printf "%s ", $7 }' /proc/net/unix)
  [ -z "$inodes" ] || pids=$(owners /proc/[0-9]*/fd | cut -f 3 | tr '\n' ' ')
}

works_for_us() { case $SW_INSTANCES in *"|$(readlink "/proc/$1/cwd")|"*) ;; *) return 1 ;; esac } # <pid>

one_socket() { # <path>: which processes listen on it
  find_listeners "$1" || return 0
  say socket-file "$1" "$pids"
  [ -z "$pids" ] || old_socket "$1" "${pids%% *}"
}

old_socket() { # <path> <pid>: who may connect to a server that is not ours
  ! works_for_us "$2" || return 0
  access=$(stat -c "%a$tab%U$tab%G" "$1") || return 0
  say old-socket "$1" "$access" "$(stat -c %G "/proc/$2")"
  { stat -c %u "$1" && group_users "$(stat -c %g "$1")"; } | sort -u | head -n 100 | while read -r account; do
    [ -n "$account" ] || continue
    name=$(id -nu "$account" 2>/dev/null) || name="uid $account"
    say socket-user "$1" "$name" "$(id -Gn "$account" 2>/dev/null)"
  done
}

group_users() { # <gid>: names or IDs. A unit or a container can give the group to a process whose account lacks it.
  getent group "$1" | cut -d : -f 4 | tr , '\n'
  awk -F : -v gid="$1" '$4 == gid { print $3 }' /etc/passwd
  grep -hsE '^(Uid|Gid|Groups):' /proc/[0-9]*/status |
    awk -v gid="$1" '$1 == "Uid:" { uid = $3; next } { for (n = 2; n <= NF; n++) if ($n == gid) print uid }'
}

# A policy lets certain domains connect to the distribution's server, by the domain of that process. Ours runs in another.
confined_clients() { # <path>: the permissions that these domains lack there
  usual=system_u:system_r:redis_t:s0 ours='' file='' loses=''
  find_listeners "$1"
  if [ -n "$pids" ] && works_for_us "${pids%% *}"; then
    ours=$(context_of "${pids%% *}") file=$(stat -c %C "$1")
  elif [ -n "$pids" ]; then
    old=$(context_of "${pids%% *}")
    case $old in '' | *:unconfined*_t:* | *:initrc_t:*) ;; *) usual=$old loses=yes ;; esac
  fi
  if [ -z "$ours" ]; then
    ours=$(context_of self)
    if [ -d /run/systemd/system ] && ask_policy create "$(context_of 1)" "$(stat -L -c %C /usr/bin/env)" process; then ours=$answer; fi
  fi
  type_of "$usual"
  for client in $(client_contexts | grep -vE ":(init_t|kernel_t|$type):" | sort -u); do
    verdict "$client" "$usual" unix_stream_socket connectto
    [ "$verdict" = allowed ] || continue
    say_if_denied "$1" "$client" "$ours" unix_stream_socket connectto
    [ -z "$file" ] || say_if_denied "$1" "$client" "$file" sock_file write
  done
}

client_contexts() { # of all processes, and of a web server that is installed
  cat /proc/[0-9]*/attr/current 2>/dev/null | tr '\0' '\n'
  for program in /usr/sbin/php-fpm* /usr/sbin/httpd /usr/sbin/apache2 /usr/sbin/nginx; do
    [ ! -e "$program" ] || echo system_u:system_r:httpd_t:s0
  done
}

say_if_denied() { # <path> <client's context> <context> <class> <permission>
  verdict "$2" "$3" "$4" "$5"
  [ "$verdict" = denied ] || return 0
  type_of "$2"
  client_type=$type
  type_of "$3"
  say socket-denial "$1" "$client_type" "$type" "$4" "$5" "$loses"
}
