# shellcheck shell=sh disable=SC2034,SC2154
# --- the verbs ------------------------------------------------------------------------------------------------------------

# Scripts that borrow the functions of the guard load all that stands above the next line.
verb=${1-}
[ $# -gt 1 ] || verb=
choose_switch
case $switch_by:$verb in
nothing:* | *: | *:adopt | *:allow | *:keep | *:moved | *:nodes | *:running | *:restore) ;; # these need root, and use `as_user`
*) now='exec' as_user sh "$0" "$@" ;;
esac
case $verb in '' | run) ;; *) paths "${2%%=*}" ;; esac
case $verb in
check)
    ask "$2"
    write_started
    ;;
ask)
    ask "$2"
    [ "$mode" != cluster ] || refuse_missing "$2"
    ;;
start)
    ready "$2"
    become "$2"
    ;;
ready | become | allow | prepare | ended) "$verb" "$2" ;;
handover)
    handover "$2"
    [ "${role-}" != slave ] || dismiss_clients "$address" "$asked" "$pidfile" || :
    ;;
run)
    shift
    keep_domain
    exec "$@"
    ;;
adopt | keep | moved | nodes | running)
    shift
    case $verb in nodes) verb=say_nodes ;; running) verb=mark_running ;; esac
    for port in "$@"; do paths "${port%%=*}" && "$verb" "$port"; done
    ;;
restore) restore "$2" "${3-}" ;;
*)
    echo "usage: shardwright-guard start|ready|become|allow|handover|prepare|ended|check|ask PORT | adopt|moved|nodes|running PORT... | \
keep PORT=ID... | restore PORT [ID]" >&2
    exit 2
    ;;
esac
