# shellcheck shell=sh disable=SC2034,SC2154
# --- before a planned stop: a Sentinel replaces the primary ------------------------------------------------------------

# For hosts and pods. They set `address` and `port` of the server, the name that it has `announced`, and the `sentinel` to ask
# (host:port). They define `tell`, `between_tries` and `has_proxies`.

has() { printf '%s\n' "$said" | grep -q "$1"; }

field() { printf '%s\n' "$said" | sed -n "s/^$1://p"; }

to_server() { talk "$address" "$port" "$@" || true; }

to_sentinel() { # it does not know QUIT, but closes the connection after a lone quote
    talk "${sentinel%:*}" "${sentinel##*:}" "$@" '"'
    said=$(printf '%s\n' "$said" | sed '/^-ERR Protocol error/d; /^-ERR unknown command .ECHO/d')
}

within() { # SECONDS COMMAND...: repeats it until it succeeds
    end=$(($(date +%s) + $1))
    shift
    until "$@"; do
        [ "$(date +%s)" -lt "$end" ] || return 1
        between_tries
    done
}

leads() { to_server 'INFO replication' && has '^role:master' && has ',state=online,'; }

keeps_replicas() {
    to_server 'INFO replication'
    # shellcheck disable=SC2046  # a list
    ! has '^slave0:' || await_successor sentinel "$address" "$port" $(
        printf '%s\n' "$said" | sed -n 's/^slave[0-9]*:ip=\(.*\),port=\([0-9]*\),state=.*/\1:\2/p')
    leads && sleep 2 && leads # replicas that stop at the same time are gone by then
}

online_replicas() { printf '%s\n' "$said" | sed -n 's/^slave[0-9]*:ip=\(.*\),port=\([0-9]*\),state=online,.*/\1:\2/p'; }

# REPLICAS: prints those that run the series of this server, unless all do. It may be unable to copy a newer one.
same_series() (
    to_server 'INFO server'
    own_series=$(series_in_answer) alike='' mixed=''
    for where in $1; do
        talk "${where%:*}" "${where##*:}" 'INFO server' || continue
        if [ "$(series_in_answer)" = "$own_series" ]; then alike="$alike $where"; else mixed=yes; fi
    done
    [ -z "$mixed" ] || echo "$alike"
)

# REPLICAS: prints those that are better successors than the others. Search indexes count more than the series.
better_replicas() (
    indexed=$(with_all_indexes "$port" "$1")
    alike=$(same_series "${indexed:-$1}")
    echo "${alike:-$indexed}"
)

# REPLICAS: makes the first that is not held the first choice of the Sentinels. Sets `favourite` and `usual_priority`.
prefer_first() {
    for favourite in $1; do
        talk "${favourite%:*}" "${favourite##*:}" 'CONFIG GET replica-priority' || continue
        usual_priority=$(printf '%s\n' "$said" | grep -x '[0-9][0-9]*')
        [ "${usual_priority:-0}" -gt 1 ] || continue
        talk "${favourite%:*}" "${favourite##*:}" 'CONFIG SET replica-priority 1'
        return 0
    done
    favourite=''
}

end_preference() {
    [ -z "$favourite" ] || talk "${favourite%:*}" "${favourite##*:}" "CONFIG SET replica-priority $usual_priority"
}

fail_over() { # logs how it went
    heir=
    to_server 'INFO replication'
    for candidate in $(online_replicas); do # the Sentinel may choose any
        differs "$port" "$candidate" || continue
        tell "$candidate has other data than this server: stopping without a handover"
        return 1
    done
    if fail_over_paused; then
        tell "port ${heir#* } of ${heir% *} has taken over before this server stops"
        within 30 failover_ended || tell "not all replicas follow it after 30 s: stopping anyway"
    else
        tell "no replica took over: stopping without a handover. The last answer: $(printf '%s' "$said" | tr '\n' ' ')"
        return 1
    fi
}

# Sentinels promote a replica without telling the primary. So writes wait meanwhile. A failure does not end the pause: a replica
# may still be promoted.
fail_over_paused() {
    to_server 'INFO commandstats'
    ! has '^cmdstat_brpop:' || within 5 pause_between_fetches || true
    to_server 'CLIENT PAUSE 60000 WRITE' 'INFO replication'
    reached=$(field master_repl_offset)
    ! has '^-' && [ -n "$reached" ] || return 1
    if ! within 5 caught_up; then
        # Valkey 9 needs only one replica for this. It is the second choice: clients get errors, on which some workers end.
        to_server 'CLIENT UNPAUSE'
        to_sentinel "SENTINEL FAILOVER $primary_name COORDINATED"
        ! has '^-ERR' || said="-a replica has not caught up within 5 s"
        await_heir
        return
    fi
    change_settings
    to_sentinel "SENTINEL FAILOVER $primary_name"
    if await_heir; then
        [ -z "$usual_settings" ] || await_news
        to_server MULTI "REPLICAOF $heir" 'CONFIG REWRITE' 'CLIENT KILL TYPE normal' 'CLIENT KILL TYPE pubsub' EXEC \
            'CLIENT UNPAUSE'
    fi
    [ -z "$usual_settings" ] || (to_server "CONFIG SET$usual_settings")
    [ -n "$heir" ]
}

# Celery loses a job that it has popped, and not stored again yet. See job_fetches.py.
pause_between_fetches() {
    to_server 'CLIENT PAUSE 60000 WRITE' 'CLIENT LIST TYPE normal'
    has ' idle=[0-3] flags=[^b ]* .* cmd=brpop ' || return 0
    to_server 'CLIENT UNPAUSE'
    return 1
}

# A ping that the new primary has not got would cost the other replicas a full copy. And when they leave, writes must keep waiting
# instead of failing with NOREPLICAS. Sets `usual_settings`; to nothing if this user may not change them.
change_settings() {
    usual_settings=
    to_server 'CONFIG GET repl-ping-replica-period min-replicas-to-write'
    pairs=$(printf '%s\n' "$said" | awk '/^[a-z0-9][a-z0-9-]*$/ { printf " %s", $0 }')
    [ -n "$pairs" ] || return 0
    to_server 'CONFIG SET repl-ping-replica-period 3600 min-replicas-to-write 0'
    has '^-' || usual_settings=$pairs
}

# Proxies and the other Sentinels learn of the new primary a moment later. Clients that they still send here must wait: as a
# replica, this server would answer READONLY.
await_news() {
    sleep 0.2 2>/dev/null || sleep 1
    has_proxies || return 0
    sleep 1
    talk "${heir% *}" "${heir#* }" 'INFO replication'
    has '^min_slaves_good_slaves:0' || sleep 2 # otherwise it takes no writes until this server follows it
}

caught_up() { # all replicas, because the Sentinel may choose any
    to_server 'INFO replication'
    has '^role:master' && printf '%s\n' "$said" | awk -v reached="$reached" '
        sub(/.*,state=online,offset=/, "") && $0 + 0 < reached + 0 { exit 1 }'
}

await_heir() { ! has '^-' && within 30 decided && [ -n "$heir" ]; }

decided() { # sets `heir` to host and port of the new primary; to nothing if the Sentinel has given up, or has stopped
    failover_ended && over=yes || over=
    to_sentinel "SENTINEL GET-MASTER-ADDR-BY-NAME $primary_name"
    heir=$(printf '%s\n' "$said" | awk '/^[0-9]+$/ { print host, $0 } !/^\$/ { host = $0 }' | grep -Fvx "$announced $port")
    [ -n "$heir$over" ] || has 'onnection refused'
}

failover_ended() { # only this Sentinel tells the other replicas
    to_sentinel "SENTINEL MASTER $primary_name"
    has '^flags$' && ! has failover_in_progress
}
