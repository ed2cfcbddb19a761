# shellcheck shell=sh disable=SC2034,SC2154
# --- before a planned stop: a Sentinel replaces the primary ------------------------------------------------------------

# For hosts and pods. They set `address` and `port` of the server, the name that it has `announced`, and the `sentinel` to ask
# (host:port). They define `tell` and `between_tries`.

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

fail_over() { # logs how it went
    heir=
    to_server 'INFO replication'
    for candidate in $(online_replicas); do # the Sentinel may choose any
        differs "$port" "$candidate" || continue
        tell "$candidate has other data than this server: stopping without a handover"
        return 1
    done
    to_sentinel "SENTINEL FAILOVER $primary_name COORDINATED"
    if if has '^-ERR'; then fail_over_paused; else await_heir; fi; then
        tell "port ${heir#* } of ${heir% *} has taken over before this server stops"
        within 30 failover_ended || tell "not all replicas follow it after 30 s: stopping anyway"
    else
        tell "no replica took over: stopping without a handover. The last answer: $(printf '%s' "$said" | tr '\n' ' ')"
        return 1
    fi
}

# Sentinels before Valkey 9 promote a replica without telling the primary. So writes wait meanwhile. A failure does not end the
# pause: a replica may still be promoted.
fail_over_paused() {
    to_server 'CLIENT PAUSE 60000 WRITE' 'INFO replication'
    reached=$(field master_repl_offset)
    ! has '^-' && [ -n "$reached" ] && within 5 caught_up || return 1
    to_sentinel "SENTINEL FAILOVER $primary_name"
    await_heir || return 1
    to_server MULTI "REPLICAOF $heir" 'CONFIG REWRITE' 'CLIENT KILL TYPE normal' 'CLIENT KILL TYPE pubsub' EXEC \
        'CLIENT UNPAUSE'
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
