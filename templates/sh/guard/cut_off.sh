# shellcheck shell=sh disable=SC2034,SC2154
# --- a primary that is cut off from another zone ---------------------------------------------------------------------------

# If the other zone has promoted a replica, this server takes a full copy as soon as the link is back. It does not restart, so no
# start can keep its files. Instead, a process beside a primary links them into `cut_off` while a replica is missing.
watch_zones() { # PORT
    rm -rf "$cut_off" "$cut_off.new"
    [ -n "$zones" ] && ! keeps_none && can_connect || return 0
    (cd / && exec </dev/null >/dev/null && { tend_cut_off "$1" & })
}

tend_cut_off() { # PORT: each 5 s; each second while there are links
    most_replicas=0 whole_at=$(date +%s) rounds=0
    while sleep 1 && [ -e "/proc/$$/cwd" ]; do
        if [ ! -d "$cut_off" ]; then
            [ $(((rounds += 1) % 5)) = 0 ] || continue
            ! is_replica || continue
        fi
        ask_self 'INFO replication' || continue
        if says '^role:slave'; then
            judge_demotion "$1"
        elif says '^role:master' && misses_replica "$1"; then
            follow_files
        elif says '^role:master'; then
            whole_at=$(date +%s)
            [ ! -d "$cut_off" ] || rm -rf "$cut_off"
        fi
    done
}

misses_replica() { # PORT: reads the answer to INFO. This process may be older than the list of members.
    in_step=$(printf '%s\n' "$said" | grep -cE ',state=online,.*,lag=[012](,|$)')
    [ "$in_step" -le "$most_replicas" ] || most_replicas=$in_step
    find_members "$1"
    [ "$in_step" -lt "$most_replicas" ] || [ "$in_step" -lt "$(printf '%s' "$shard" | grep -c .)" ]
}

follow_files() { # a save or a rewrite makes new files
    has_writes && ! has_links "$cut_off" || return 0
    rm -rf "$cut_off.new"
    # If it is a replica by now, these may be the files of the full copy.
    link_files "$cut_off.new" 2>/dev/null && ! is_replica && rm -rf "$cut_off" && mv "$cut_off.new" "$cut_off"
    rm -rf "$cut_off.new"
}

has_links() { # DIRECTORY: whether it has all data files of the server
    for file in "$rdb" "$data"/appendonlydir/*; do
        # shellcheck disable=SC3013  # dash and busybox know -ef
        [ ! -f "$file" ] || [ "$file" -ef "$1/${file#"$data"/}" ] || return 1
    done
}

# After a partial resync, a former primary remembers its former history.
judge_demotion() { # PORT
    [ -d "$cut_off" ] && says '^master_(link_status:up|sync_in_progress:1)' || return 0
    last_write=$(stat -c %Y "$cut_off/dump.rdb" "$cut_off"/appendonlydir/* 2>/dev/null | sort -n | tail -n 1)
    if loses_writes "$(fact says '^master_(replid2:0+|sync_in_progress:1)$')" "${last_write:-0}" "$whole_at"; then
        name_set
        choose_aof
        data_facts "$cut_off" "$appendonly" >"$cut_off/facts" && : >"$cut_off/replaced" &&
            mkdir -p "$data/aside" && mv "$cut_off" "$kept" || return 0
        sync -d "$kept/facts" "$kept" "$data/aside" "$data"
        tell "this primary was replaced while it was cut off: keeping its data files in $kept"
        (spare='' && tend_aside "$1" &)
    fi
    rm -rf "$cut_off"
}
