# shellcheck shell=sh disable=SC2034,SC2154
# --- a start, and an end --------------------------------------------------------------------------------------------------

# Later runs compare with this hash, to see with which configuration the process started. It leaves out lines that a change of the
# password switches live.
write_started() {
    sum=$(grep -Ev '^(requirepass|masteruser|masterauth|user|protected-mode|sentinel sentinel-(user|pass)) ' "$conf" | sha256sum) ||
        refuse config-unreadable "$conf can't be read" "deploy again"
    { printf '%s\n' "${sum%% *}" >"$run/config.sha256.new" && mv -f "$run/config.sha256.new" "$run/config.sha256"; } ||
        refuse run-dir-unwritable "$run can't be written" "deploy again"
    # Only a module knows the defaults of its settings. If one of these lines is removed, the server must restart.
    [ -z "$modules" ] || awk '/^[a-z]/ { printf "%s ", $1 }' "$conf" >"$run/directives"
}

ask() { # PORT
    read_conf
    # The rest of a takeover would replace what clients write here.
    [ ! -e "$config_root/$1.old-server" ] || [ -e "$config_root/$1.taken-over" ] ||
        refuse takeover-incomplete "the takeover on port $1 was interrupted, and the data is still in the old directory" \
            "deploy with --data allow=take-over"
    check_mark
    check_owner
    choose_aof
    check_aof_parts
    check_aof_on
    check_nodes "$1"
}

# Sets the seconds after which a waiting guard refuses the start. Service managers try again, unless 5 starts fail within 300 s.
read_limit() {
    timeout=$(setting cluster-node-timeout)
    limit=${SHARDWRIGHT_ASK_SECONDS:-$((${timeout:-0} > 15000 ? 30 + 4 * ${timeout:-0} / 1000 : 90))}
}

ready() { # PORT
    starting_since=$(date +%s)
    note_end
    try_nodes
    [ "$platform" = hosts ] || [ "$mode" = standalone ] || mend_pod "$1"
    ask "$1"
    begin_repair
    await_address
    if has_shard "$1"; then join_shard "$1"; fi
    finish_repair
}

join_shard() { # PORT
    [ "$platform $mode" != 'pods sentinel' ] || address=$(setting replica-announce-ip)
    read_limit
    empty=''
    [ "$mode" != cluster ] || revive_nodes "$1"
    drop_old_snapshot "$1"
    replace_damaged "$1"
    ! lacks_data || empty=yes
    ask_shard "$1"
    if [ "$mode" = cluster ]; then
        align_shard_ids
        forget_stream_position
    fi
}

has_shard() { # PORT: fails for a single server, and for a Sentinel
    case " $sentinels " in *" $address:$1 "*) return 1 ;; esac
    [ "$mode" != standalone ]
}

# A policy may move the distribution's server to the domain redis_t, which allows only the distribution's paths and ports.
keep_domain() { # for the next program
    [ -n "$selinux" ] || return 0
    read -r context </proc/self/attr/current
    printf %s "$context" >/proc/self/attr/exec
}

become() { # PORT
    paths "$1"
    printf '%s\n' "$$" >"$pidfile" || refuse run-dir-unwritable "$pidfile can't be written" "deploy again"
    choose_aof
    hold='' hold_user=''
    if [ "$mode" != standalone ]; then
        read_conf
        choose_hold
        watch_aside "$1"
        watch_cut_off "$1"
    fi
    [ "$mode" != cluster ] || note_failed_replicas
    note_facts
    token=$$-beat-$(ticks)
    [ "$mode" = standalone ] || token=$token-links # tells a deploy that `watch_cut_off` was started
    note_start "$token"
    [ "$mode" != cluster ] || watch_nodes "$data" "$token"
    rm -f "$allowed" "$stopped" "$waiting" "$data/.shardwright-sealed"
    write_started
    kept_release=$([ -z "$leaving" ] || release_lines)
    [ -z "$keeps" ] || copy_configuration "$keeps"
    [ -z "$kept_release" ] || printf '%s\n' "$kept_release" >>"$conf" || unusable "$conf can't be written"
    [ -z "$hold_user" ] || printf '%s\n' "$hold_user" >>"$conf" || unusable "$conf can't be written"
    # shellcheck disable=SC2086  # words without blanks
    set -- "$server" "$conf" $hold
    # With this setting, newer versions of Redis start only if the cluster bus is encrypted. Older ones reject the setting.
    if { [ -n "$own_program" ] || [ "${server##*/}" = redis-server ]; } &&
        grep -qsF cluster-bus-port-protected-mode "$(command -v "$server")"; then
        encrypted=$(setting tls-cluster)
        set -- "$@" --cluster-bus-port-protected-mode "${encrypted:-no}"
    fi
    keep_domain
    [ "$appendonly" != "$(setting appendonly)" ] || exec "$@"
    tell "starting with appendonly $appendonly, which has the later data; the next deploy switches it live"
    exec "$@" --appendonly "$appendonly"
}

# Under systemd: kills the process group of the server that has ended. It has the server's forks and the guard's watchers.
end_group() {
    [ -n "${SERVICE_RESULT-}" ] && read -r token 2>/dev/null <"$life" || return 0
    group=${token%%-*} tries=250
    [ "$group" -gt 1 ] && [ ! -d "/proc/$group" ] || return 0
    while kill -KILL "-$group" 2>/dev/null && [ $((tries -= 1)) -gt 0 ]; do nap 0.02; done
}

ended() { # PORT
    end_group
    note_end
    [ "$mode" = standalone ] || note_failure
    [ "$mode" = standalone ] || server_runs || drop_links
    try_nodes
    ! refused_before || check_nodes "$1"
}

# The way back of a takeover calls this, and talks to the server afterwards.
handover() { # PORT
    read_conf
    await_own_copy "$address" "$asked" "$data"
    has_shard "$1" && keeps_address || return 0
    note_stop
    if [ "${role:-master}" = master ]; then
        hand_over "$1"
        note_stop
    fi
    return 0
}
