# shellcheck shell=sh disable=SC2030,SC2031,SC2034,SC2154
# --- before a start with Sentinels: members and acts -----------------------------------------------------------------------

is_replica() { grep -qsiE '^(replicaof|slaveof) ' "$data/started.conf"; }

# Prints the settings with which a deploy has released this server from a leaving host; nothing if it has not. They keep clients
# from writing and Sentinels from finding it, so a start keeps them.
release_lines() {
    [ -n "$leaving" ] && ! is_replica && grep -qsE '^replica-announce-ip "?\.leaving"?$' "$data/started.conf" || return 0
    grep -E '^(replica-announce-ip|replica-priority|min-replicas-to-write|min-replicas-max-lag) ' "$data/started.conf"
}

is_member() { :; } # a new server starts as a replica of nobody

imports() { false; } # there are no slots

prepare() { # PORT of a Sentinel
    read_conf
    await_address
    if [ "$platform" = hosts ]; then forget_strangers; else drop_unreadable_copy sentinel --sentinel; fi
    copy_configuration sentinel
}

ask_shard() { # PORT
    find_members "$1"
    if is_replica; then
        [ -n "$empty" ] || keep_unless_covered "$1"
    elif [ ! -f "$data/started.conf" ]; then
        ask_as_new "$1"
    elif [ -n "$(release_lines)" ]; then
        tell "this server has left the deployment: it starts without a primary, and refuses writes"
    else
        settle_role "$1" "$(read_own_copy "$(fact test -f "$running")")"
        [ -z "$doubt" ] || keep_aside "another server may have replaced this primary"
    fi
}

ask_as_new() { # PORT: it may be a primary that has lost its host or volume
    if has_data; then # from a backup or a takeover
        [ "$platform" = hosts ] || settle_role "$1" "$(read_own_copy yes)"
    elif [ "$platform" = pods ] || { can_connect && count_votes "$1" && [ -n "$leads" ]; }; then
        settle_role "$1" none
    else
        start_as_replica '' # a silent Sentinel may still name it
    fi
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

look_around() { # PORT
    count_votes "$1"
    case $verdict,$own_copy in successor,* | unwatched,none) ;; *) ask_members ;; esac
    # If all other servers follow this one, none has replaced it, whatever the silent Sentinels know.
    [ "$verdict" != confirmed ] && [ "$verdict,$doubt$follow" != unsettled, ] || return 0
    [ "$verdict" != unsettled ] || [ -z "$rejecting" ] || verdict=excluded
    # After a split, most Sentinels may not have heard yet that this server was promoted. The higher epoch will win.
    if [ "$verdict" = successor ] && [ -n "$leads" ]; then
        [ "$(highest_epoch "$leads")" -le "$(highest_epoch "$opposing")" ] || verdict=excluded
    fi
    add_standing "$verdict" 'the Sentinels' "have no majority for a primary:${naming%;}"
}

highest_epoch() ( # SENTINELS: of the failovers that they know of
    for sentinel in $1; do
        to_sentinel "SENTINEL MASTER $primary_name"
        value_of config-epoch
    done | sort -n | awk '{ last = $0 } END { printf "%.0f", last }'
)

judge_outsider() { # ADDRESS:PORT of a server that does not follow this one, after `ask_server`
    case $(outsider_standing "$own_copy" "$role" "$link" "$filled" "$(fact says '^total_net_repl_input_bytes:[1-9]')") in
    compare) judge_replica "$1" ;;
    unsettled) add_standing unsettled "$1" 'has data, and does not follow this server' ;;
    silent) add_standing silent "$1" 'has been promoted, and the Sentinels do not name it yet' ;;
    older) add_standing older "$1" '' ;;
    esac
}

follow_successor() {
    tell "most Sentinels do not name this server as the primary: starting as a replica${follow:+ of $follow};$naming"
    start_as_replica "$follow"
}

# The Sentinels elect a replica that has kept running. They need our word for one that has restarted, because it is held; and after
# an election that has failed, because they pause for long. It always fails: the next look finds the successor.
promote_best() { # elect|promote
    waits="this server has older data than $best: the Sentinels replace it before it starts${waits:+; $waits}"
    [ "$verdict" = confirmed ] && [ -z "$follow" ] || return 1
    if [ "$best_heard_at" = - ]; then
        [ "$1" = promote ] && prefer_held "$best" && force_failover
    elif [ "$1" = promote ] || [ "$waited" -ge 20 ]; then
        sentinels_idle 5000 && force_failover # an election begins within 2 s
    fi
    return 1
}

# Only those who can read a server's configuration know it.
shared_password() { grep -E '^(requirepass|masterauth|user) ' "$conf" | sha256sum | cut -c -64; }

ask_saved_at() ( # ADDRESS:PORT of a held replica: prints when its files got their last write, by our clock; or -
    secret="shardwright:guard $(shared_password)"
    talk "${1%:*}" "${1##*:}" 'CONFIG GET repl-diskless-sync-delay' 'INFO server'
    printf '%s\n' "$said" | awk -F: -v delay="$(value_of repl-diskless-sync-delay)" -v epoch="$delay_epoch" -v now="$(date +%s)" '
        $1 == "server_time_usec" { ahead = int($2 / 1000000) - now }
        END {
            if (ahead >= -2 && ahead <= 2) ahead = 0 # NTP is more exact than this
            if (delay + 0 > 100000000 && delay + 0 < 2147483647) printf "%.0f\n", delay + epoch - ahead; else print "-"
        }'
)

prefer_held() ( # ADDRESS:PORT: makes it the first choice of the Sentinels
    secret="shardwright:guard $(shared_password)"
    talk "${1%:*}" "${1##*:}" 'CONFIG SET replica-priority 1'
)

sentinels_idle() ( # MILLISECONDS: whether all that name this server have seen it down so long, and none runs a failover
    secret=$(sentinel_login)
    for sentinel in $leads; do
        failover_ended && has s_down && [ "$(value_of s-down-time)" -ge "$1" ] || return 1
    done
)

# Only a failover raises the epoch, so that Sentinels which return accept the new primary. Two at once could promote two replicas.
force_failover() (
    refresh_sentinels "$leads"
    sentinels_idle 0 || return 0
    secret=$(sentinel_login) sentinel=${leads##* }
    failover_ended || return 0
    down_after=$(value_of down-after-milliseconds) needed=0
    [ "$best_heard_at" = - ] || needed=$((($(date +%s) - best_heard_at + 10) * 100))
    if [ "$needed" -le "$down_after" ]; then
        to_sentinel "SENTINEL FAILOVER $primary_name"
        return 0
    fi
    # A Sentinel passes over replicas whose link broke ten times `down_after` before it saw the primary down. It counts from
    # its own start, and in Valkey 9 from this command. So it gets a longer `down_after` until it has chosen.
    trap 'to_sentinel "SENTINEL SET $primary_name down-after-milliseconds $down_after"' EXIT
    trap exit TERM
    to_sentinel "SENTINEL SET $primary_name down-after-milliseconds $needed" "SENTINEL FAILOVER $primary_name"
    nap 1
)

# Runs beside a held replica. If the Sentinels take that for the primary, as after a power cut during a failover, the others wait for
# it, and are held, too. So it goes on as a primary with an outdated disk would, and has the newest of them promoted.
replace_self() ( # PORT
    secret=$(login_of "$conf")
    [ "$platform" = hosts ] || address=$(setting replica-announce-ip)
    count_votes "$1"
    [ "$verdict" = confirmed ] || return 0
    if [ "$hold_kind" = empty ]; then own_copy=none written=0; else own_copy=outdated written=$((written - 5)); fi
    disk_id='' waited=0 best=''
    find_members "$1"
    choose_action "$1"
    [ "$action" != promote ] || promote_best promote
)

stop_waiting() { # SECONDS so far: succeeds if the server starts anyway
    limit=${SHARDWRIGHT_ASK_SECONDS:-300}
    if [ "$own_copy" != none ]; then
        [ "$1" -ge "$limit" ] || return 1
        refuse primary-not-replaced "the Sentinels have not replaced this primary in $limit s: $waits" \
            "deploy again: it starts what is down, and lets the newest copy lead; or $way_out"
    fi
    # Without data it is safe as a replica, and `replace_self` goes on.
    [ "$1" -ge 60 ] || return 1
    tell "this server has not been replaced: starting as a replica${follow:+ of $follow};$naming"
    start_as_replica "$follow"
}

sentinel_login() { # prints the arguments of AUTH. The login of replicas may not command a Sentinel.
    if [ "$platform" = hosts ]; then
        login_of "${conf%.conf}.login"
    else
        sed -n 's/^sentinel sentinel-user \(.*\)/\1 /p' "$sentinel_secret" | tr -d '\n'
        sed -n 's/^sentinel sentinel-pass //p' "$sentinel_secret"
    fi
}

refresh_sentinels() ( # SENTINELS: they read the priorities and offsets of replicas only every 10 s, so make them look now
    secret=$(sentinel_login)
    for sentinel in $1; do
        {
            to_sentinel 'SENTINEL DEBUG INFO-PERIOD 200'
            nap 0.35
            to_sentinel 'SENTINEL DEBUG INFO-PERIOD 10000'
        } &
    done
    wait
)

# Sentinels tell nobody when a replica is offered again. Lettuce and node-redis keep their last list, so if that had no replica,
# their reads would fail for good. It asks all at once, so silent hosts cost `patience` only once.
another_serves_reads() {
    for where in $servers; do
        { talk "${where%:*}" "${where##*:}" 'INFO replication' && says '^master_link_status:up' && echo yes; } &
    done | grep -q yes
}

# A replica that has no primary refuses syncs. The Sentinels or a deploy set its role later.
start_as_replica() { # ADDRESS:PORT of its primary, or nothing
    primary=${1:-127.0.0.1:0}
    printf 'replicaof %s %s\n' "${primary%:*}" "${primary##*:}" >>"$data/started.conf" || unwritable "$data/started.conf"
}

# Sets `verdict`; `leads`, the Sentinels that name this server; `opposing`, those that name another, such as `follow`;
# `rejecting`, whether one refuses this host, which may have missed a new password or certificate; `naming`, all in words.
count_votes() { # PORT
    count=0 for_me=0 for_another=0 for_nobody=0 naming='' follow='' leads='' opposing='' rejecting='' server_login=$secret
    [ "${secret##* }" != shardwright:open ] || secret='' # only servers know that login
    for where in $sentinels; do
        talk "${where%:*}" "${where##*:}" "SENTINEL GET-MASTER-ADDR-BY-NAME $primary_name" ${hang_up:+"$hang_up"}
        named=$(printf '%s\n' "$said" | awk -v raw="$hang_up" '
            !raw && /^(\+OK$|-ERR unknown command)/ && last == "" && (NR == 2 || before == "+OK") { print "nobody" }
            !raw && /^[0-9]+$/ { print last ":" $0 }
            { before = last; last = $0 }
            /^\*-1$/ { print "nobody" }
            /^\*2$/ { getline; getline host; getline; getline port; print host ":" port }')
        why='does not answer'
        # An open Sentinel of another deployment refuses our user, and then answers all the same.
        case $secret in shardwright:member:*) ! says '^-WRONGPASS' || named='' said=-NOAUTH ;; esac
        if says '^-NOAUTH' || rejects_certificate; then rejecting=yes why='rejects the password or certificate of this host'; fi
        count=$((count + 1)) naming="$naming $where names ${named:-nobody, as it $why};"
        case $named in
        '') ;;
        "$address:$1") for_me=$((for_me + 1)) leads="$leads $where" ;;
        nobody) for_nobody=$((for_nobody + 1)) ;;
        *) for_another=$((for_another + 1)) follow=$named opposing="$opposing $where" ;;
        esac
    done
    secret=$server_login
    verdict=$(sentinels_verdict "$count" "$for_me" "$for_another" "$for_nobody")
}
