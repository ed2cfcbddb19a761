# shellcheck shell=sh disable=SC2034,SC2154
# --- before a planned stop: a replica takes over ---------------------------------------------------------------------------

hand_over() { # never fails; it logs problems, and the stop continues
    me=$(awk '$3 ~ /myself/ { print $1 }' "$nodes" 2>/dev/null)
    can_connect && ask_server "$address" "$asked" && [ "$role" = master ] && [ "$own" = yes ] || return 0
    shard=$(printf '%s\n' "$said" | awk -v me="$me" '
        NF >= 8 && $3 ~ /slave/ && $4 == me && $3 !~ /,fail|noaddr/ { sub(/@.*/, "", $2); print $2 }')
    [ -n "$shard" ] || return 0
    own_series=$(series_in_answer)
    if [ $((alive + 1)) -lt $((size / 2 + 1)) ]; then
        tell "no majority of primaries is left to elect a replica: stopping without a handover"
        return 0
    fi
    indexed=$(with_all_indexes "$asked" "$shard")
    shard=${indexed:-$shard}
    # shellcheck disable=SC2086  # a list
    await_successor guard "$address" "$asked" $shard
    reached=$offset start=$(ticks)
    while choose_in_step && [ $(($(ticks) - start)) -lt 1000 ]; do
        tell "$best takes over before this server stops: CLUSTER FAILOVER"
        ! await_handover || return 0
        shard=$(printf '%s\n' "$shard" | grep -Fvx "$best")
    done
    tell "no replica in step took over: stopping without a handover"
}

choose_in_step() { # sets `best`
    best='' best_rank=0
    for where in $shard; do
        ask_server "${where%:*}" "${where##*:}" && [ "$role $follows $link $loading" = 'slave yes up 0' ] || continue
        rank=$(successor_rank "$reached" "$offset" "$(fact says '^aof_rewrite_(in_progress|scheduled):1')" \
            "$(fact in_primary_zone "$where")" "$(fact test "$(series_in_answer)" = "$own_series")")
        [ "$rank" -gt "$best_rank" ] || continue
        if differs "$asked" "$where"; then
            tell "$where has other data than this server: it is not asked to take over"
        else
            best=$where best_rank=$rank
        fi
    done
    [ -n "$best" ]
}

# A manual failover ends after 5 s. Don't wait for a replica that is stopped as well.
await_handover() {
    talk "${best%:*}" "${best##*:}" 'CLUSTER FAILOVER' || return 1
    tries=100
    while [ $((tries -= 1)) -gt 0 ]; do
        ask_server "$address" "$asked" && [ "$role" = master ] || return 0
        nap 0.03
        talk "${best%:*}" "${best##*:}" PING || return 1
    done
    return 1
}
