# shellcheck shell=sh disable=SC2034,SC2154
# --- before a planned stop on a host: which Sentinel to ask, and when ------------------------------------------------------

hand_over() { # PORT: never fails; it logs problems, and the stop continues
    can_connect || return 0
    port=$1 announced=$address patience=5
    secret=$(sentinel_login) # replicas may not pause writes, nor ask for a failover
    if ! keeps_replicas; then
        ! has '^-' || tell "stopping without a handover. The server says: $(printf '%s\n' "$said" | grep '^-' | head -n 1)"
        ! has '^role:master' || tell "no replica is connected: stopping without a handover"
        return 0
    fi
    replicas=$(online_replicas)
    choose_sentinel || return 0
    choose_favourite
    refresh_roles
    time_failover
    if fail_over; then
        within 10 all_told || tell "not all Sentinels know the new primary after 10 s: stopping anyway;$naming"
    else # the server may continue, for example if it can't save: writes wait only until the signal has had time to arrive
        to_server 'FAILOVER ABORT' MULTI 'CLIENT UNPAUSE' 'CLIENT PAUSE 2000 WRITE' EXEC
    fi
    end_preference
}

choose_favourite() { # search indexes and the series count more than the primary zone
    better=$(better_replicas "$replicas")
    in_zone=$(for where in ${better:-$replicas}; do ! in_primary_zone "$where" || echo "$where"; done)
    prefer_first "$in_zone $better"
}

all_told() { # the Sentinel that tells the others may be on this host, and stop next
    count_votes "$port"
    [ -z "$leads" ]
}

# Sets `sentinel` to the last one that names this server: clients ask it last, and it lists the old primary a second longer than
# the others. Without a majority, the others may have another primary already, whose writes this failover would undo.
choose_sentinel() {
    count_votes "$port"
    sentinel=${leads##* }
    [ "$verdict" != confirmed ] || return 0
    tell "most Sentinels do not name this server as the primary: stopping without a handover;$naming"
    return 1
}

# Sentinels read the roles every 10 s. So after a failover, one may still list the former primary as a primary. If its next look
# came right after that server's promotion, it would demote it. `time_failover` does the same for the chosen Sentinel.
refresh_roles() (
    others=${leads%"$sentinel"}
    for sentinel in $others; do to_sentinel 'SENTINEL DEBUG INFO-PERIOD 200'; done
    nap 0.3
    for sentinel in $others; do to_sentinel 'SENTINEL DEBUG INFO-PERIOD 10000'; done
)

# Writes continue only when the Sentinel has seen the promotion, and during a failover it looks once a second. So make it look now
# (then every 10 s again, as always), and start the failover so that it ends just before the next look.
time_failover() {
    to_sentinel 'SENTINEL DEBUG INFO-PERIOD 200'
    nap 0.65 &
    nap 0.15
    to_sentinel 'SENTINEL DEBUG INFO-PERIOD 10000'
    wait
}

has_proxies() { grep -qs "shardwright-$cluster-haproxy" "$config_root"/*.sidecar; }

between_tries() { # writes wait for the offsets of the replicas, which report them only once a second unless they are asked
    if [ -n "$heir" ]; then nap 0.1; else (ask_offsets); fi
}

ask_offsets() {
    secret=$(login_of "$conf") patience=1
    for where in $replicas; do talk "${where%:*}" "${where##*:}" 'REPLCONF GETACK *'; done
    nap 0.01
}
