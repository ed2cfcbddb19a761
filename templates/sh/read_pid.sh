# shellcheck shell=sh disable=SC2034,SC2154
# The service's user can make the pidfile a link or a named pipe, and can name any process in it.
read_pid() { # sets `pid`; empty if the pidfile has no number
    pid=
    choose_switch
    [ ! -f "$pidfile" ] || pid=$(as_user head -c 20 "$pidfile" 2>/dev/null)
    case $pid in *[!0-9]*) pid= ;; esac
}
