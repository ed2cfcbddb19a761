# shellcheck shell=sh disable=SC2034,SC2154
# --- a pod whose started.conf is damaged -----------------------------------------------------------------------------------

# Nobody can edit the file in a container that does not start, and it holds no data: the Sentinels or a deploy tell its lines again.
# The program is the judge. With only these lines and without a port, it ends at once.
drop_unreadable_copy() { # DIRECTIVES [--sentinel]: fails if there was nothing to drop
    copied=$data/started.conf
    [ -s "$copied" ] || return 1
    { echo 'port 0' && { [ $# = 1 ] || echo 'sentinel resolve-hostnames yes'; } && learned_lines "$1"; } >"$run/trial.conf" || return 1
    shift
    errors=$(cd "$run" && timeout 5 "$server" "$run/trial.conf" "$@" 2>&1 | grep -c 'FATAL CONFIG FILE ERROR')
    rm -f "$run/trial.conf"
    [ "$errors" != 0 ] && mv -f "$copied" "$copied.damaged" || return 1
    tell "$copied can't be read: starting without it; it is kept as $copied.damaged"
}

restore_role() { # PORT: only a replica has lines that it could fail on
    drop_unreadable_copy "$keeps" || return 0
    count_votes "$1"
    start_as_replica "$follow"
}
