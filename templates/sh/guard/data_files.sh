# shellcheck shell=sh disable=SC2034,SC2154
# --- which data files the server loads ------------------------------------------------------------------------------------

has_data() { [ -s "$data/dump.rdb" ] || [ -s "$manifest" ] || [ -s "$data/appendonly.aof" ]; }

# Without a manifest, the server ignores its append-only file and starts empty.
check_aof_parts() {
    lacks_manifest "$data" && ! first_rewrite_was_cut "$data" "$appendonly" || return 0
    hint='put the manifest back'
    [ "$mode" = standalone ] || hint="if another member has the data, deploy again: it moves these files aside; else $hint"
    refuse aof-manifest-missing "$data/appendonlydir has files but no appendonly.aof.manifest: the server would start empty" "$hint"
}

choose_aof() { appendonly=$(start_appendonly "$data" "$(data_settings "$conf")"); }

# What the last byte shows is repaired before copies are compared. Reading the whole file would delay a failover, so after a
# crash `finish_repair` does that last.
begin_repair() {
    unread=''
    ! server_runs || return 0
    # A save, rewrite or full sync that is killed leaves a file that no server reads or removes.
    rm -f "$data"/temp-[0-9]*.rdb "$data"/temp-rewriteaof-*.aof "$data"/nodes.conf.tmp-*
    [ "$appendonly" = yes ] && may_cut "$(data_settings "$conf")" || return 0
    if ends_abruptly "$data"; then
        repair_aof "$data" "$server"
    elif [ -f "$running" ]; then
        unread=yes
    fi
}

finish_repair() { [ -z "$unread" ] || repair_aof "$data" "$server"; }

server_runs() { # sets `pid`. In a container, the guard itself has the process ID of the last server.
    read_pid
    [ -n "$pid" ] && [ "$pid" != $$ ] && [ "$(readlink "/proc/$pid/cwd" 2>/dev/null)" = "$(cd "$data" && pwd -P)" ]
}

check_aof_on() {
    [ "$appendonly" = yes ] && [ -s "$rdb" ] && [ ! -s "$manifest" ] && [ ! -s "$data/appendonly.aof" ] || return 0
    refuse aof-ignores-rdb "$rdb holds a data set, and $conf says appendonly yes, which ignores it: the server would start empty" \
        "deploy again: it lets the newest copy lead, and makes a new append-only file"
}

# A cluster replica of Valkey 9 resumes the replication stream in database 0, whichever database its snapshot names. It would
# write to the wrong one until the primary selects another. So the snapshot gets the database -1, which means a full copy.
# A checksum of zeros is not checked. It is written first, so that the file can be loaded at any moment.
forget_stream_position() {
    [ "$appendonly" != yes ] && [ -s "$rdb" ] && is_replica || return 0
    read -r database begin end <<EOF
$(snapshot_start "$rdb" | sed -n 3p)
EOF
    [ "${database:-0}" -gt 0 ] && [ "$database" -ne $(((1 << 8 * (end - begin)) - 1)) ] || return 0
    tell "this replica stopped in database $database, and would resume in database 0: it takes a full copy instead"
    {
        dd if=/dev/zero of="$rdb" bs=1 seek=$(($(stat -c %s "$rdb") - 8)) count=8 conv=notrunc && sync -d "$rdb" &&
            printf '\377\377\377\377' | dd of="$rdb" bs=1 seek="$begin" count=$((end - begin)) conv=notrunc
    } 2>/dev/null || unwritable "$rdb"
}
