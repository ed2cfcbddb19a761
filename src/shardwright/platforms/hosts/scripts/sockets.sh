# shellcheck shell=sh disable=SC2154
# The part of gather.sh that looks at the paths of the servers' Unix sockets, and at their group. It opens none of them.

part_sockets() {
  each "$SW_SOCKETS" one_socket
  [ -n "$SW_SOCKET_GROUP" ] || return 0
  { getent group "$SW_SOCKET_GROUP" || cut -d : -f 1 /etc/group | grep -Fx "$SW_SOCKET_GROUP"; } >/dev/null 2>&1 || return 0
  case " $(id -Gn ${SW_USER:+"$SW_USER"} 2>/dev/null) " in
    *" $SW_SOCKET_GROUP "*) say socket-group member ;;
    *) say socket-group exists ;;
  esac
}

one_socket() { # <path>: which processes listen on it
  [ -S "$1" ] || return 0
  # The kernel lists the path that the listener gave, and /var/run is /run.
  inodes=$(path=$1 awk 'function short(name) { sub(/^\/var\/run\//, "/run/", name); return name }
    $4 == "00010000" && short($8) == short(ENVIRON["path"]) { printf "%s ", $7 }' /proc/net/unix)
  pids=
  [ -z "$inodes" ] || pids=$(owners /proc/[0-9]*/fd | cut -f 3 | tr '\n' ' ')
  say socket-file "$1" "$pids"
  [ -z "$pids" ] || old_socket "$1" "${pids%% *}"
}

old_socket() { # <path> <pid>: who may connect to a server that is not ours
  case $SW_INSTANCES in *"|$(readlink "/proc/$2/cwd")|"*) return 0 ;; esac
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
