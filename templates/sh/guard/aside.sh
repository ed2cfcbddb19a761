# shellcheck shell=sh disable=SC2034,SC2154
# --- files aside: what a full copy would replace ---------------------------------------------------------------------------

keep_aside() { # WHY
    ! keeps_none && has_writes || return 0
    if keep_files; then
        tell "$1: keeping its data files in $kept, in case a full copy replaces them"
    else
        rm -rf "$data/aside/.new"
        tell "$1, and its data files can't be linked into $data/aside: starting anyway; a full copy would replace them"
    fi
}

has_writes() { # whether any data file is more than an empty snapshot
    for file in "$data"/appendonlydir/*.aof "$data/appendonly.aof"; do [ ! -s "$file" ] || return 0; done
    for file in "$data"/appendonlydir/*.rdb "$rdb"; do [ ! -s "$file" ] || is_blank "$file" || return 0; done
    return 1
}

keep_unless_covered() { # PORT of a replica
    keeps_none || (can_connect && is_covered "$1") || keep_aside "no primary is known to have all writes of this replica"
}

is_covered() { # PORT
    patience=1
    read_history
    find_members "$1"
    ask_until leads_shard && covers "$replid" "$uptime" "$history" $(($(date +%s) - complete))
}

leads_shard() { [ "$role $member $loading" = 'master yes 0' ]; } # a server that is held has no slots, or is a replica

# While there are sets of files aside, a process beside the server keeps them within their limit. `spare` is the set of this start.
watch_aside() { # PORT
    [ -d "$data/aside" ] || return 0
    spare=''
    for folder in "$data"/aside/*; do ! is_current "$folder" || spare=$folder; done
    (cd / && tend_aside "$1" </dev/null &)
}

tend_aside() { # PORT: each 2 s at first, then each 30 s
    rounds=0 short_since=''
    while has_sets && nap 2 && [ -e "/proc/$$/cwd" ]; do
        [ $((rounds += 1)) -lt 15 ] || [ $((rounds % 15)) = 0 ] || continue
        [ -z "$spare" ] || judge_spare "$1"
        while choose_surplus && has_own_data && drop_set "$surplus" "$reason"; do :; done
    done
}

has_sets() {
    for folder in "$data"/aside/*; do [ ! -f "$folder/facts" ] || return 0; done
    rm -rf "$data/aside/.new" "$data/aside/.old"
    rmdir "$data/aside" 2>/dev/null
    return 1
}

ask_self() { # COMMAND...: a deploy may have changed the password
    secret=$(login_of "$conf")
    can_connect && talk "$address" "$asked" "$@"
}

says() { printf '%s\n' "$said" | grep -qE "$1"; }

# Drops the set of this start once it is clear that no full copy has replaced the data.
judge_spare() { # PORT
    ask_self 'INFO replication' 'INFO stats' || return 0
    find_members "$1"
    history=$(awk '$1 == "rdb" { print $6 }' "$spare/facts" 2>/dev/null)
    needed=$(needs_spare "$(fact says '^master_link_status:up')" "$(fact says "^master_replid2?:${history:--}$")" "$appendonly" \
        "$(fact leads_uncopied)" "$(printf '%s\n' "$said" | grep -c ,state=online,)" "$(printf '%s\n' "$shard" | grep -c slave)")
    if says '^role:master'; then reason='all replicas follow this primary'; else reason='no full copy was needed'; fi
    [ "$needed" != no ] || drop_set "$spare" "$reason"
    if [ "$needed" != unknown ] || says '^-(NOAUTH|WRONGPASS|NOPERM)'; then spare=''; fi
}

leads_uncopied() { says '^role:master' && says '^total_net_repl_input_bytes:0$'; }

# Sets `surplus` to a set that is beyond the limit, and `reason`. A set that still shares all files with the server takes no room.
# So it does not count. A run marks a set as `reported` if the primary has its writes. Any other set goes only if space is short.
choose_surplus() {
    set --
    for folder in "$data"/aside/*; do
        [ -f "$folder/facts" ] || continue
        if is_current "$folder"; then touch "$folder/facts"; else set -- "$@" "$folder"; fi
    done
    [ $# -gt 0 ] && blocks=$(stat -f -c '%a %S' "$data") || return 1
    free=$((${blocks% *} * ${blocks#* } / 1024))
    number=0 last_reported='' last_uncompared='' uncompared=0 middle_uncompared='' first_newer=''
    for surplus in "$@"; do
        position=end
        [ $((number += 1)) = 1 ] || [ "$number" = $# ] || [ -f "$surplus/imported" ] || position=middle
        reason=$(surplus_reason "$(reported_since "$surplus")" "$position")
        [ -z "$reason" ] || return 0
        if [ -f "$surplus/reported" ]; then
            last_reported=$surplus
        elif [ -f "$surplus/replaced" ] || grep -qx newer "$surplus/facts"; then
            first_newer=${first_newer:-$surplus}
        else
            [ $((uncompared += 1)) != 3 ] || middle_uncompared=$last_uncompared
            last_uncompared=$surplus
        fi
    done
    # The set that is least likely to be an only copy goes first. The newest may be a mere copy of what has replaced the oldest.
    surplus=${last_reported:-${middle_uncompared:-$last_uncompared}}
    taken=$(du -sk "$data/aside" | cut -f 1)
    reason="the sets take $taken KiB, and only $free KiB are free"
    [ -z "$middle_uncompared" ] || [ "${taken:-0}" -le "$free" ] || return 0
    needed=$(room_for_rewrites "$data")
    reason="the disk has $free KiB free, and a rewrite may need $needed KiB"
    [ "$free" -lt "$needed" ] || { short_since='' && return 1; }
    [ -z "$surplus" ] || return 0
    # A server that can't save loses more than these writes. But until its next look, a rewrite may end, or another server on this
    # disk may drop a set. A disk that is nearly full can't wait for that.
    surplus=$first_newer short_since=${short_since:-$rounds}
    [ $((rounds - short_since)) -ge 15 ] || [ $((free * 2)) -lt "$needed" ]
}

reported_since() ( # DIRECTORY: seconds since the set was both replaced and reported, or -
    [ -f "$1/reported" ] || exec echo -
    seconds=$(($(date +%s) - $(stat -c %Y "$1/facts" "$1/reported" | sort -n | tail -n 1)))
    [ "$seconds" -ge 0 ] || touch "$1/facts" "$1/reported" # the clock was set back
    echo "$seconds"
)

# Prints the KiB for a new snapshot or append-only file of each server on this disk, and a tenth more: they may all save at once.
room_for_rewrites() { # DATA
    for folder in "${1%/*}"/*/; do
        [ "$(stat -c %d "$folder")" = "$(stat -c %d "$1/")" ] || continue
        du -sk "$folder/dump.rdb" "$folder/appendonlydir" "$folder/appendonly.aof" 2>/dev/null | sort -n | tail -n 1
    done | awk '{ sum += $1 } END { printf "%.0f", sum * 1.1 }'
}

has_own_data() { # a server that is still loading may yet find its files damaged
    [ ! -e "$unsynced" ] && is_member && has_writes || return 1
    ! { ask_self 'INFO persistence' && says '^loading:1'; } && [ -e "/proc/$$/cwd" ]
}

drop_set() { [ -d "$1" ] && remove_set "$1" && tell "dropped the files in $1: $2"; } # DIRECTORY WHY
