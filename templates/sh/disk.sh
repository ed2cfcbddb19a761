# shellcheck shell=sh disable=SC2034,SC2154
# --- what a data directory holds -------------------------------------------------------------------------------------------

# The guard uses these functions, and so does a run that compares the copies of a shard. They run as the user of the server.
# DATA is its directory, APPENDONLY what `start_appendonly` prints.

modified() { # FILE: seconds since 1970, with a fraction if stat knows one
    stat -c '%Y %y' "$1" | sed 's/ [^.]*\(\.[0-9]*\).*/\1/; s/ .*//'
}

# Prints what the data files say about the age of their data. `server/disk_facts.py` reads these lines, also from stored copies.
#   aof TIME BYTES SHA256 NEXT PART  the part of the append-only file with the last write, and its last 4 KiB; the first opcode
#                                    of its base. Only if the server would load that file.
#   base BYTES BEGUN FINISHED        its base, if that is a snapshot: the size without the header, and when it was written
#   stale                            that file is older than the last full copy
#   rdb TIME NEXT BEGUN OFFSET ID    the snapshot: when it was finished, its first opcode, when it was begun, and its position
#   crashed, unsynced, replica       it has not ended in order; it was held; it starts as a replica
#   follows HOST PORT                its primary, with Sentinels
#   slots RANGE...                   those of its shard, in a cluster
data_facts() ( # DATA APPENDONLY
    cd "$1" || exit 1
    echo 'format 1'
    [ "$2" != yes ] || aof_facts
    if [ -s dump.rdb ]; then
        echo "rdb $(modified dump.rdb) $(snapshot_start dump.rdb | awk '{ line[NR] = $0 } END { print line[4] + 0, line[1], line[2] }')"
    fi
    [ ! -e .shardwright-running ] || echo crashed
    [ ! -e .shardwright-unsynced ] || echo unsynced
    ! grep -qsiE 'myself,slave|^(replicaof|slaveof) ' nodes.conf started.conf || echo replica
    [ ! -f started.conf ] || awk 'tolower($1) ~ /^(replicaof|slaveof)$/ { last = "follows " $2 " " $3 } END { if (last) print last }' started.conf
    [ ! -s nodes.conf ] || awk '
        $3 ~ /myself/ { primary = $4 == "-" ? $1 : $4 }
        { for (n = 9; n <= NF; n++) if ($n !~ /^\[/) slots[$1] = slots[$1] " " $n }
        END { if (primary in slots) print "slots" slots[primary] }' nodes.conf 2>/dev/null || :
)

aof_facts() { # in the data directory. Zeros at the end of a file are no writes.
    last='' bytes=0 base=''
    for part in $(aof_files .); do
        [ -f "$part" ] || continue
        case $part in
        *.incr.aof) size=$(content_size "$part") ;;
        *) size=$(stat -c %s "$part") base=$part ;;
        esac
        if [ "$size" -gt 0 ] || [ "$bytes" = 0 ] || [ "$last" = "$base" ]; then last=$part bytes=$size; fi
    done
    [ "$bytes" -gt 0 ] || [ -s "$base" ] || return 0
    length=$((bytes < 4096 ? bytes : 4096)) next=255
    sum=$(tail -c "+$((bytes - length + 1))" "$last" 2>/dev/null | head -c "$length" | sha256sum)
    [ ! -s "$base" ] || next=$(snapshot_start "$base" | sed -n 4p)
    echo "aof $(modified "$last") $bytes ${sum%% *} $next ${last##*/}"
    [ ! -s "$base" ] || snapshot_start "$base" | awk -v size="$(stat -c %s "$base")" -v finished="$(modified "$base")" '
        NR == 1 { begun = $1 } NR == 5 && begun { printf "base %.0f %s %s\n", size - $1, begun, finished }'
    ! aof_is_stale . || echo stale
}

# After a normal end, the guard notes which files the server has left. While they stay so, a run need not read them.
seal_files() { write_file "$1/.shardwright-sealed" "$(list_files "$1")"; } # DATA

list_files() (cd "$1" && stat -c '%s %i %Y %n' dump.rdb appendonly.aof appendonlydir/* 2>/dev/null) # DATA

# If nodes.conf is empty or all zeros, prints the copy that `watch_nodes` has made since the last start.
synced_nodes() { # DATA
    [ -f "$1/nodes.conf" ] && [ -f "$1/.shardwright-nodes" ] && [ -f "$1/.shardwright-running" ] || return 1
    # shellcheck disable=SC2016  # expanded by the inner shell
    as_user sh -c 'cd "$1" && [ -r nodes.conf ] && [ -z "$(tr -d "\000" <nodes.conf)" ] &&
        [ "$(head -n 1 .shardwright-nodes)" = "$(head -n 1 .shardwright-running)" ] && sed 1d .shardwright-nodes' sh "$1"
}

# Whether nodes.conf has changed long after the watcher last touched its copy. Watchers without `beat` in their token never do that.
watcher_is_gone() { # DATA
    # shellcheck disable=SC3013  # dash and busybox know -nt
    [ "$1/nodes.conf" -nt "$1/.shardwright-nodes" ] && [ -f "$1/.shardwright-nodes" ] || return 1
    as_user grep -q '^[0-9]*-beat-' "$1/.shardwright-nodes" || return 1
    stat -c %Y "$1/nodes.conf" "$1/.shardwright-nodes" | awk 'NR == 1 { changed = $1 } END { exit (changed - $1 <= 20) }'
}

# --- sets of files aside; these functions need `data` and `appendonly` -----------------------------------------------------

# Keeps the data files in a new directory under `aside`, as hard links, so that a full copy does not delete them. Sets `kept` to it.
# The directory gets its name only when it is complete. It replaces sets of the same files, so a crash loop makes only one.
keep_files() {
    name_set
    fresh=$data/aside/.new
    rm -rf "$fresh" && mkdir -p "$fresh" && data_facts "$data" "$appendonly" >"$fresh/facts" && link_files "$fresh" || return 1
    sync -d "$fresh/facts" "$fresh" && mv "$fresh" "$kept" && sync -d "$data/aside" "$data" || return 1
    for folder in "$data"/aside/*; do
        if [ "$folder" = "$kept" ] || ! is_current "$folder"; then continue; fi
        [ ! -e "$folder/replaced" ] || : >"$kept/replaced" # it has restarted before its full copy
        remove_set "$folder"
    done
    return 0
}

name_set() { # sets `kept`
    kept=$data/aside/$(date -u +%Y%m%dT%H%M%SZ)
    while [ -e "$kept" ]; do kept=$kept+; done
}

link_files() { # DIRECTORY
    mkdir -p "$1" || return 1
    for file in "$data/dump.rdb" "$data/appendonly.aof" "$data"/appendonlydir/*; do
        [ -f "$file" ] || continue
        case $file in */appendonlydir/*) mkdir -p "$1/appendonlydir" || return 1 ;; esac
        ln "$file" "$1/${file#"$data"/}" || return 1
    done
    [ ! -d "$1/appendonlydir" ] || sync -d "$1/appendonlydir"
}

is_current() { # DIRECTORY under `aside`: whether all its data files are still those of the server
    [ -f "$1/facts" ] || return 1
    for file in "$1/dump.rdb" "$1/appendonly.aof" "$1"/appendonlydir/*; do
        # shellcheck disable=SC3013  # dash and busybox know -ef
        [ ! -f "$file" ] || [ "$file" -ef "$data/${file#"$1"/}" ] || return 1
    done
}

remove_set() { rm -rf "$data/aside/.old" && mv "$1" "$data/aside/.old" && rm -rf "$data/aside/.old"; } # DIRECTORY, all at once

# Leaves the server without data, so that the guard holds it until it has copied a newer member. Its files stay under `aside`.
# The snapshot goes first: without the append-only file, it would pass for the data.
set_files_aside() {
    keep_files && rm -rf "$data/aside/.old" && rm -f "$data/dump.rdb" "$data/appendonly.aof" || return 1
    [ ! -d "$data/appendonlydir" ] || mv "$data/appendonlydir" "$data/aside/.old" || return 1
    rm -rf "$data/aside/.old" "$data/.shardwright-started" && sync -d "$data"
}
