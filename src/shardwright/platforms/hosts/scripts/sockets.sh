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
}
