# shellcheck shell=sh disable=SC2034,SC2154
# --- before a start: the Sentinels decide first ----------------------------------------------------------------------------

is_replica() { grep -qsiE '^(replicaof|slaveof) ' "$data/started.conf"; }

is_member() { :; } # a new server starts as a replica of nobody

ask_shard() { # PORT
    older=''
    if is_replica; then
        [ -n "$empty" ] || keep_unless_covered "$1"
    elif [ ! -f "$data/started.conf" ]; then
        ask_as_new "$1"
    else
        doubt=yes
        if may_lack_writes; then await_replacement "$1"; else ask_once "$1"; fi
        [ -z "$doubt" ] || keep_aside "another server may have replaced this primary"
    fi
}

ask_as_new() { # PORT: it may be a primary that has lost its host or volume
    [ "$platform" = pods ] || ! has_data || return 0
    if [ "$platform" = hosts ] && ! { can_connect && count_votes "$1" && [ -n "$needed" ]; }; then
        start_as_replica '' # a silent Sentinel may still name it
        return 0
    fi
    await_replacement "$1"
}

find_members() { # PORT: sets `shard` to a line for each other server, as in a cluster; its primary comes first
    me=$address:$1
    [ "$platform" = hosts ] || me=$(setting replica-announce-ip):$1
    primary=$(awk 'tolower($1) ~ /^(replicaof|slaveof)$/ { gsub(/"/, ""); last = $2 ":" $3 } END { print last }' "$data/started.conf" 2>/dev/null)
    shard=$(for where in $servers; do
        [ "$where" != "$primary" ] || echo "$where slave"
    done && for where in $servers; do
        [ "$where" = "$primary" ] || [ "$where" = "$me" ] || echo "$where slave"
    done)
}

# A primary that has lost no write waits for nobody, unless a replica shows that its disk is an `older` one.
ask_once() { # PORT
    [ ! -e "$allowed" ] && can_connect || return 0
    read_history
    find_members "$1"
    doubt='' rival=''
    while read -r where _; do
        [ -n "$where" ] || continue
        if ! ask_server "${where%:*}" "${where##*:}"; then
            doubt=yes
        elif [ "$follows" = no ]; then
            doubt=yes rival=$where
        elif knows_later_life; then
            doubt=yes older=$where
        fi
    done <<EOF
$shard
EOF
    if [ -n "$older" ]; then
        await_replacement "$1"
    elif [ -n "$rival" ]; then
        count_votes "$1"
        is_replaced
    fi
}

# A primary that crashed, has lost its data (`empty`) or keeps nothing on disk, starts only after most Sentinels name another primary.
# Its replicas may have newer data, which they would delete to copy the old primary. Sentinels that watch no primary are not waited for.
await_replacement() { # PORT
    once="'$0 allow $1' starts it once with the data on this disk and gives up what only its replicas have"
    can_connect || refuse no-tcp-client "this host has no $client: the Sentinels can't be asked" "install it; or $once"
    if [ -n "$empty" ]; then ending='has lost its data files'; else ending='did not end in order'; fi
    [ -z "$older" ] || ending="has older data than $older"
    [ ! -f "$data/started.conf" ] || tell "this server was the primary and $ending: the Sentinels replace it before it starts"
    start=$(ticks) told='' limit=${SHARDWRIGHT_ASK_SECONDS:-300}
    until replaced "$1"; do
        [ $(($(ticks) - start)) -lt $((limit * 100)) ] || [ -n "$empty$older" ] ||
            refuse primary-not-replaced "the Sentinels have not replaced this primary in $limit s:$naming" \
                "deploy again: it starts what is down, and lets the newest copy lead; or $once"
        nap 0.5
    done
}

# A replica that has no primary refuses syncs. The Sentinels or a deploy set its role later.
start_as_replica() { # ADDRESS:PORT of its primary, or nothing
    primary=${1:-127.0.0.1:0}
    printf 'replicaof %s %s\n' "${primary%:*}" "${primary##*:}" >>"$data/started.conf" ||
        refuse data-dir-unwritable "$data/started.conf can't be written" "look at its file system, owner and mode"
}

replaced() { # PORT
    if [ -e "$allowed" ] && [ -z "$empty" ]; then
        tell "allowed by the operator: starting with the data on this disk"
        return 0
    fi
    count_votes "$1"
    ! is_replaced || return 0
    if [ -n "$leads" ] && others_are_held "$1"; then
        tell "no other server has data, so the Sentinels can't replace this primary: starting"
        return 0
    fi
    if [ -z "$empty$older" ]; then
        tell_once "waiting, at most $limit s:$naming"
        return 1
    fi
    # Without the newest data it is safe as a replica, so it waits only to speed up a failover. Sentinels that watch nothing hold none.
    if [ -e "$allowed" ] || [ $((others * 2)) -gt "$count" ] || [ $(($(ticks) - start)) -ge 6000 ]; then
        tell "this server $ending, and has not been replaced: starting as a replica${follow:+ of $follow};$naming"
        start_as_replica "$follow"
        return 0
    fi
    tell_once "waiting, at most 60 s:$naming"
    return 1
}

is_replaced() { # by the votes of `count_votes`; if so, sets its role
    [ $((others * 2)) -gt "$count" ] && [ -z "$needed" ] || return 1
    tell "most Sentinels do not name this server as the primary: starting${follow:+ as a replica of $follow};$naming"
    [ -z "$follow$empty$older" ] || start_as_replica "$follow"
}

others_are_held() { # PORT: whether all other servers answer, and are replicas that have had no data since their start
    for where in $servers; do
        [ "$where" != "$address:$1" ] || continue
        talk "${where%:*}" "${where##*:}" 'INFO replication' 'INFO persistence' 'INFO keyspace' || return 1
        signs=$(printf '%s\n' "$said" | grep -cxE 'slave_priority:0|master_link_down_since_seconds:-1|loading:0')
        [ "$signs" = 3 ] && ! printf '%s\n' "$said" | grep -q '^db[0-9]*:keys=' || return 1
    done
}

count_votes() { # PORT: sets `leads` to the Sentinels that name this server, and `needed` if it may still be their primary
    count=0 others=0 naming='' follow='' needed='' leads=''
    for where in $sentinels; do
        # Not all of them know QUIT, but they close the connection after a malformed request.
        talk "${where%:*}" "${where##*:}" "SENTINEL GET-MASTER-ADDR-BY-NAME $primary_name" ${hang_up:+"$hang_up"}
        named=$(printf '%s\n' "$said" | awk -v raw="$hang_up" '
            !raw && /^(\+OK$|-ERR unknown command)/ && last == "" && (NR == 2 || before == "+OK") { print "nobody" }
            !raw && /^[0-9]+$/ { print last ":" $0 }
            { before = last; last = $0 }
            /^\*-1$/ { print "nobody" }
            /^\*2$/ { getline; getline host; getline; getline port; print host ":" port }')
        count=$((count + 1)) naming="$naming $where names ${named:-nobody, as it does not answer};"
        case $named in
        '') ;;
        "$address:$1") leads="$leads $where" ;;
        nobody) others=$((others + 1)) ;;
        *) others=$((others + 1)) follow=$named ;;
        esac
    done
    # Sentinels that watch nothing must not outvote one that names this server.
    [ -z "$leads" ] || { [ -f "$data/started.conf" ] && [ -n "$follow" ]; } || needed=yes
    [ "$platform" = hosts ] || [ -f "$data/started.conf" ] || [ "$others" = "$count" ] || [ -n "$follow" ] || needed=yes # the silent pod may have the data
}
