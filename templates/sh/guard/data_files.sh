# shellcheck shell=sh disable=SC2034,SC2154
# --- which data files the server loads ------------------------------------------------------------------------------------

has_data() { [ -s "$data/dump.rdb" ] || [ -s "$manifest" ] || [ -s "$data/appendonly.aof" ]; }

# Without a manifest, the server ignores its append-only file and starts empty.
check_aof_parts() {
    aof=$data/appendonlydir
    [ -s "$manifest" ] && return 0
    hint='put the manifest back'
    [ "$mode" = standalone ] || hint="if another member has the data, deploy again: it moves these files aside; else $hint"
    for part in "$aof"/*; do
        [ -s "$part" ] || continue
        case $part in */temp-*) continue ;; esac
        refuse aof-manifest-missing "$aof has files but no appendonly.aof.manifest: the server would start empty" \
            "$hint"
    done
}

# The files that the server would read. Others are left over, or belong to a rewrite that was interrupted.
aof_parts() {
    awk '$5 == "type" && $6 != "h" { print $2 }' "$manifest"
}

# Sets `appendonly` for this start. With `no`, the server ignores its append-only file; with `yes`, its snapshot. If a deploy has
# switched it live, or is doing so (it marks the file), the server starts from the file with the newer data.
choose_aof() {
    appendonly=$(setting appendonly)
    [ -s "$manifest" ] || return 0
    if ! grep -q '^# appendonly is being switched' "$conf"; then
        [ "$appendonly" != yes ] && [ "$(setting save)" != '' ] || return 0
    fi
    appendonly=yes
    [ -s "$rdb" ] || return 0
    {
        read -r taken _
    } <<EOF
$(snapshot_start "$rdb")
EOF
    last=$(aof_parts | while read -r part; do stat -c %Y "$data/appendonlydir/$part"; done | sort -n | tail -n 1)
    [ "${taken:-0}" -le "${last:-0}" ] || appendonly=no
}

check_aof_on() {
    if [ "$appendonly" = yes ]; then
        [ -s "$manifest" ] || [ -s "$data/appendonly.aof" ] || ! [ -s "$rdb" ] ||
            refuse aof-ignores-rdb "$rdb holds a data set, and $conf says appendonly yes, which ignores it: \
the server would start empty" \
                "deploy again: it lets the newest copy lead, and makes a new append-only file"
    fi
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
    } 2>/dev/null || refuse data-dir-unwritable "$rdb can't be written" "look at its file system, owner and mode"
}
