# shellcheck shell=sh disable=SC2034,SC2154
# --- how the server has ended, and how new its disk is ---------------------------------------------------------------------

# A file in the data directory marks that the server runs. It is written before the start, and removed after a normal end, when
# the server has removed its pidfile. So after a crash or a power cut it is still there. `life` names the process of that pidfile.
# Further lines of the mark tell a deploy with which values of cluster.yml the server was started.
note_start() { # TOKEN
    write_file "$running" "$1${layout:+$newline$layout}" || unwritable "$running"
    printf '%s\n' "$1" >"$life" || refuse run-dir-unwritable "$run can't be written" "deploy again"
}

# Notes with which data the server starts; the time of the file is that of the start. By it, a run sees that a primary has started
# from an older disk than a stopped replica has. After `allow`, the operator has chosen this disk.
note_facts() {
    facts=$(data_facts "$data" "$appendonly")
    ! is_allowed || facts=$facts${newline}allowed
    write_file "$started" "$facts" || rm -f "$started"
}

note_end() {
    token=$(cat "$life" 2>/dev/null)
    [ -n "$token" ] && [ ! -e "$pidfile" ] && [ "$token" = "$(head -n 1 "$running" 2>/dev/null)" ] || return 0
    [ ! -f "$nodes" ] || sync -d "$nodes"
    seal_files "$data"
    rm -f "$running" "$life" && sync -d "$data"
}

keeps_all() {
    [ "$appendonly" = yes ] && [ "$(setting appendfsync)" = always ] || return 1
    [ "$(setting no-appendfsync-on-rewrite)" != yes ] && ! has_copied_aof
}

# A file that was created after its last write is a copy, which may lack later writes. Not each system knows the first time.
has_copied_aof() {
    stat -c '%.9Y %.9W' "$data"/appendonlydir/*.aof 2>/dev/null | sort -n | awk 'END { exit !($2 + 0 > $1 + 0) }'
}

keeps_none() { [ "$appendonly" != yes ] && [ "$(setting save)" = '' ]; }

skips_last_save() { [ "$appendonly" != yes ] && grep -qi '^shutdown-on-sigterm .*nosave' "$conf"; }

has_stale_aof() { { [ "$appendonly" = yes ] && aof_is_stale "$data"; } || has_retired_aof; }

# An append-only file that was switched off stays on the disk, and is loaded if the snapshot is gone.
has_retired_aof() { [ ! -e "$rdb" ] && [ "$appendonly" != "$(setting appendonly)" ] && ! is_switching && aof_ends_before "$data" "$conf"; }

is_switching() { grep -q '^# appendonly is being switched' "$conf"; }

# Sets what is on the disk: `written`, the time of the newest write in seconds since 1970 (0: no data); and from a snapshot
# `disk_id` and `disk_offset`, its position in the replication stream, if the snapshot has them.
read_disk() {
    written=0 disk_id='' disk_offset=0
    [ -z "$empty" ] || lacks_aof || return 0
    if [ "$appendonly" = yes ]; then
        written=$(stat -c %Y "$data"/appendonlydir/appendonly.aof.* "$data/appendonly.aof" 2>/dev/null | sort -n | tail -n 1)
    elif ! keeps_none && [ -s "$rdb" ]; then
        {
            read -r written disk_offset
            read -r disk_id
        } <<EOF
$(snapshot_start "$rdb")
EOF
        [ "${written:-0}" != 0 ] || written=$(stat -c %Y "$rdb")
    fi
    written=${written:-0}
}

# Notes that a server which is about to stop has all writes of its shard, and in which replication history.
note_stop() {
    can_connect && ask_server "$address" "$asked" && { [ "$role" = master ] || [ "$link" = up ]; } || return 0
    write_as_user "$stopped" "$replid"
}

# Like `read_disk`. Also sets `history`, the replication ID in which the disk ends (empty if unknown), and `complete`: it has all
# writes until that time.
read_history() {
    read_disk
    history=$disk_id complete=$written
    if [ -s "$stopped" ]; then
        read -r history <"$stopped"
        complete_at "$stopped"
    elif [ "$appendonly" = yes ] && [ -s "$rdb" ] && [ "$(stat -c %Y "$rdb")" -ge "$written" ]; then
        history=$(snapshot_start "$rdb" | sed -n 2p)
    fi
}

complete_at() { # FILE: raises `complete` to its time
    changed=$(stat -c %Y "$1")
    [ "${changed:-0}" -le "$complete" ] || complete=$changed
}
