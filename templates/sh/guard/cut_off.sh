# shellcheck shell=sh disable=SC2030,SC2031,SC2034,SC2154
# --- a primary that is cut off from the others -----------------------------------------------------------------------------

# If the others have promoted a replica, this server takes a full copy as soon as the link is back. It does not restart, so no start
# can keep its files. Instead, a process beside a primary always has links to them in `cut_off`. So it need not notice the cut in
# time: it judges the files after the demotion. Links to files in use take no room.
watch_cut_off() { # PORT
    drop_links
    (cd / && exec </dev/null >/dev/null && { tend_cut_off "$1" & })
}

drop_links() { [ ! -d "$cut_off" ] && [ ! -d "$cut_off.new" ] || rm -rf "$cut_off" "$cut_off.new"; }

# A round costs two processes. The server is asked only after its files have changed, or while it misses a replica.
tend_cut_off() { # PORT
    role_file=$nodes
    [ "$mode" = cluster ] || role_file=$data/started.conf
    versions='' duty=none pause=1 rounds=0 asked_in=0 next_try=0 asks_left=0 silences=0 refused='' refused_in=0
    link_failures=0 former_shard='' noted_end='' noted_id='' noted_offset=0
    while sleep "$pause" && [ -e "/proc/$$/cwd" ]; do
        rounds=$((rounds + 1)) earlier=$versions
        versions=$(stat -c '%i %s %y' "$role_file" "$rdb" "$data"/appendonlydir/*.incr.aof 2>/dev/null)
        [ "${versions%%"$newline"*}" = "${earlier%%"$newline"*}" ] || choose_duty "$1"
        [ "$versions" = "$earlier" ] || asks_left=2 # when the writes pause, and once more when a replica would be late
        if is_look_due; then look_at_files "$1"; fi
        if [ "$duty" = link ] || [ -d "$cut_off" ]; then pause=1; else pause=2; fi
    done
}

choose_duty() { # PORT: sets `duty`; and for a primary, `former_shard`
    find_members "$1"
    if is_replica; then
        duty=judge
    elif [ -n "$shard" ]; then
        duty=link former_shard=$shard
    else # it has no slots, or nobody could replace it
        duty=none
        drop_links
    fi
}

is_look_due() {
    [ "$duty" != judge ] || [ ! -d "$cut_off" ] || return 0
    [ "$duty" = link ] && [ "$rounds" -ge "$next_try" ] && { has_data || [ -d "$cut_off" ]; } || return 1
    has_links "$cut_off" || return 0
    [ "$asks_left" != 2 ] || [ "$versions" != "$earlier" ] || return 0
    [ $((rounds - asked_in)) -ge 5 ] && { [ "$asks_left" != 0 ] || [ -e "$cut_off/alone" ]; }
}

look_at_files() { # PORT
    links=$cut_off
    has_links "$links" || relink
    end=$(end_of_writes "$links")
    ask_own_server
    asked_in=$rounds
    if is_demoted; then # new links may be those of the full copy
        [ "$links" = "$cut_off" ] || rm -rf "$links"
        if [ -d "$cut_off" ]; then judge_demotion "$1"; else next_try=$((rounds + 5)); fi
        return 0
    fi
    [ "$links" = "$cut_off" ] || { rm -rf "$cut_off" && mv "$links" "$cut_off"; }
    [ "$versions" != "$earlier" ] || [ "$asks_left" = 0 ] || asks_left=$((asks_left - 1))
    silences=0
    [ "$role" = master ] || return 0
    note_position
    note_replicas
    # A deploy may have switched it since the start.
    read_field aof_enabled
    if [ "$field" = 1 ]; then appendonly=yes; else appendonly=no; fi
}

relink() { # a save or a rewrite makes new files. Sets `links` to their directory, unless they have changed again meanwhile.
    rm -rf "$cut_off.new"
    if link_files "$cut_off.new" 2>/dev/null; then link_failures=0; else link_failures=$((link_failures + 1)); fi
    if has_links "$cut_off.new"; then links=$cut_off.new; else rm -rf "$cut_off.new"; fi
    [ "$link_failures" -ge 5 ] || return 0
    tell_once "its data files can't be linked into $cut_off: if this primary is cut off and replaced, its last writes are lost"
    next_try=$((rounds + 30))
}

# shellcheck disable=SC3013  # dash and busybox know -ef
has_links() { # DIRECTORY: whether it has the data files of the server, and no others
    [ -d "$1" ] || return 1
    for file in "$rdb" "$data"/appendonlydir/*; do
        [ ! -f "$file" ] || [ "$file" -ef "$1/${file#"$data"/}" ] || return 1
    done
    for file in "$1/dump.rdb" "$1"/appendonlydir/*; do
        [ ! -f "$file" ] || [ -f "$data/${file#"$1"/}" ] || return 1
    done
}

end_of_writes() { # DIRECTORY: prints what changes with each write that reaches these files
    if [ "$appendonly" = yes ]; then set -- "$1"/appendonlydir/*.incr.aof; else set -- "$1/dump.rdb"; fi
    stat -c '%i %s' "$@" 2>/dev/null
}

pod_logins=/etc/shardwright-secret/server.conf # a pod writes its configuration only at the start

# Sets `said` and `role`, which is empty without an answer. Since the start, a deploy may have changed the password.
ask_own_server() {
    logins=$conf
    [ "$platform" = hosts ] || [ ! -f "$pod_logins" ] || logins=$pod_logins
    secret=$(login_of "$logins" 2>/dev/null) said='' role=''
    # Each refused login shows in the server's ACL LOG.
    [ "$secret" != "${refused:-$newline}" ] || [ $((rounds - refused_in)) -ge 300 ] || return 0
    ask_as_deployed '' '' 'INFO replication persistence'
    case $said in *-WRONGPASS*) refused=$secret refused_in=$rounds ;; esac
    read_field role
    role=$field
}

# A host may switch TLS while its servers run. Only the guard's current file knows how to connect then.
ask_as_deployed() { # HOST PORT COMMAND; the first two are empty for this server
    if [ "$platform" = pods ]; then
        talk "${1:-$address}" "${2:-$asked}" "$3"
    else
        # shellcheck disable=SC2016  # expanded by the inner shell
        said=$(sh -c 'eval "$(sed "/^verb=/,\$d" "$0")" && paths "$1" && read_conf
            talk "${2:-$address}" "${3:-$asked}" "$4"; printf %s "$said"' "$0" "${data##*/}" "$@" 2>/dev/null)
    fi
}

read_field() { # NAME: sets `field` from the answer to INFO, without a process
    field=''
    case $said in *"$newline$1:"*) field=${said#*"$newline$1:"} field=${field%%"$newline"*} ;; esac
}

is_demoted() { [ "$role" = slave ] || { [ -z "$role" ] && is_replica; }; }

# Notes a place in the replication stream that lies after all writes up to `end`. Pings move the offset, too, so the first is best.
note_position() {
    read_field master_replid
    [ "$end $field" != "$noted_end $noted_id" ] || return 0
    noted_end=$end noted_id=$field
    read_field master_repl_offset
    noted_offset=${field:-0}
}

note_last_position() { # until it loads the full copy, a former primary still tells where it has stopped
    [ "$end" != "$noted_end" ] && says '^master_link_status:down' && ! says '^(async_)?loading:1' && has_links "$cut_off" || return 0
    read_field master_repl_offset
    [ "${field:-0}" -le "$noted_offset" ] || note_position
}

# The file `alone` says that it misses a replica. A run then looks for files aside at its end, too.
note_replicas() {
    in_step=$(printf '%s\n' "$said" | grep -cE ',state=online,.*,lag=[012](,|$)')
    read_field connected_slaves
    case $former_shard in *slave* | *fail*) fewest=1 ;; *) fewest=0 ;; esac
    if [ "$in_step" -lt "${field:-0}" ] || [ "$in_step" -lt "$fewest" ]; then
        touch "$cut_off/alone" 2>/dev/null
    elif [ -e "$cut_off/alone" ]; then
        rm -f "$cut_off/alone"
    fi
}

# Keeps the links or drops them, once it is known how the server resyncs. If they can't be kept, as on a full disk, it tries again.
judge_demotion() { # PORT
    unreceived=''
    if [ -z "$role" ]; then # only the files tell that a full copy may have come
        [ $((silences += 1)) -ge 10 ] && ! has_links "$cut_off" || return 0
    else
        note_last_position
        says '^master_link_status:up' || { says '^master_sync_in_progress:1' && ! says '^aof_buffer_length:[1-9]'; } || return 0
        # After a partial resync, a former primary remembers its former history.
        if ! says '^master_(replid2:0+|sync_in_progress:1)$' || gave_slots_away "$1" || heir_has_writes; then
            drop_links
            return 0
        fi
    fi
    keep_links "$1" && drop_links
}

# Whether the new primary had followed this one beyond its last write. It remembers where its former history has ended.
# If not, `unreceived` may tell an import how many bytes at the end of the append-only file include all writes that it lacks.
heir_has_writes() {
    end=$(end_of_writes "$cut_off")
    read_field master_host
    heir=$field
    read_field master_port
    ask_as_deployed "$heir" "$field" 'INFO replication'
    read_field master_replid2
    [ "$field" = "${noted_id:--}" ] || return 1
    read_field second_repl_offset
    lag=$((noted_offset + 1 - ${field:-0}))
    [ "$end" != "$noted_end" ] || [ "$lag" -gt 0 ] || return 0
    unreceived=$(printf '%s\n-\n%s\n' "$noted_end" "$end" | awk -v bytes="$((lag > 0 ? lag : 0))" '
        $1 == "-" { is_end = 1 } is_end { bytes += $2 - noted[$1] } !is_end { noted[$1] = $2 } END { printf "%.0f", bytes }')
    return 1
}

gave_slots_away() { # PORT: a primary may follow that of another shard, which has taken its last slot
    [ "$mode" = cluster ] && [ ! -e "$cut_off/alone" ] || return 1
    find_members "$1"
    case $newline$former_shard in *"$newline${shard%% *} "*) return 1 ;; esac
    [ -n "$shard" ]
}

keep_links() { # PORT: makes a set of files aside of them
    { [ "$appendonly" = yes ] || ! keeps_none; } && (data=$cut_off rdb=$cut_off/dump.rdb && has_writes) || return 0
    name_set
    data_facts "$cut_off" "$appendonly" >"$cut_off/facts" && echo "${unreceived:+unreceived $unreceived}" >"$cut_off/replaced" &&
        mkdir -p "$data/aside" && mv "$cut_off" "$kept" || return 1
    rm -f "$kept/alone"
    sync -d "$kept/facts" "$kept" "$data/aside" "$data"
    tell "this primary was replaced while it was cut off: keeping its data files in $kept"
    (spare='' && tend_aside "$1" &)
}
