# shellcheck shell=sh disable=SC2034,SC2154
# --- what a data directory holds -------------------------------------------------------------------------------------------

# The guard uses these functions, and so does a run that compares the copies of a shard. They run as the user of the server, and
# need `data` (its directory) and `server` (its program).

# The fields at the beginning of a snapshot: opcode 250, name, value. Each is a length and bytes, or a number.
# Prints time and replication offset; the replication ID; the stream's database, and where its bytes begin and end; the next opcode.
read_snapshot() {
    awk '
        BEGIN { for (n = 1; n < 256; n++) char[n] = sprintf("%c", n) }
        { for (n = 1; n <= NF; n++) byte[++count] = $n }
        function text(   size, kind, value, n) {
            kind = byte[++at]
            if (kind >= 192) {
                size = kind == 192 ? 1 : kind == 193 ? 2 : 4
                for (n = size; n >= 1; n--) value = value * 256 + byte[at + n]
                at += size
                return value
            }
            size = kind % 64
            if (kind >= 64) size = size * 256 + byte[++at]
            for (n = 1; n <= size; n++) value = value char[byte[++at]]
            return value
        }
        END {
            at = 9
            while (byte[++at] == 250 && at < count) { name = text(); begin[name] = at + 1; field[name] = text(); end[name] = at }
            printf "%.0f %.0f\n%s\n", field["ctime"], field["repl-offset"], field["repl-id"]
            printf "%d %d %d\n", field["repl-stream-db"], begin["repl-stream-db"], end["repl-stream-db"]
            print byte[at]
        }'
}

snapshot_start() { head -c 1024 "$1" | od -An -v -tu1 | read_snapshot; }

modified() { # FILE: seconds since 1970, with a fraction if stat knows one
    stat -c '%Y %y' "$1" | sed 's/ [^.]*\(\.[0-9]*\).*/\1/; s/ .*//'
}

# Prints what the data files say about the age of their data. `server/disk_facts.py` reads these lines, also from stored copies.
#   aof TIME BYTES SHA256 NEXT PART  the newest part of the append-only file, and its last 4 KiB; the first opcode of its base
#   rdb TIME NEXT BEGUN OFFSET ID    the snapshot: when it was finished, its first opcode, when it was begun, and its position
#   crashed, unsynced, replica       it has not ended in order; it was held; it starts as a replica
#   follows HOST PORT                its primary, with Sentinels
data_facts() (
    cd "$data" || exit 1
    echo 'format 1'
    last=appendonly.aof base=''
    if [ -s appendonlydir/appendonly.aof.manifest ]; then
        last=$(awk '$6 == "b" || $6 == "i" { name = $2 } END { print "appendonlydir/" name }' appendonlydir/appendonly.aof.manifest)
        base=$(awk '$6 == "b" { print "appendonlydir/" $2 }' appendonlydir/appendonly.aof.manifest)
    fi
    if [ -f "$last" ] && { [ -s "$last" ] || [ -s "$base" ]; }; then
        sum=$(tail -c 4096 "$last" | sha256sum) next=255
        [ ! -s "$base" ] || next=$(snapshot_start "$base" | sed -n 4p)
        echo "aof $(modified "$last") $(stat -c %s "$last") ${sum%% *} ${next:-0} ${last##*/}"
    fi
    if [ -s dump.rdb ]; then
        echo "rdb $(modified dump.rdb) $(snapshot_start dump.rdb | awk '{ line[NR] = $0 } END { print line[4] + 0, line[1], line[2] }')"
    fi
    [ ! -e .shardwright-running ] || echo crashed
    [ ! -e .shardwright-unsynced ] || echo unsynced
    ! grep -qsiE 'myself,slave|^(replicaof|slaveof) ' nodes.conf started.conf || echo replica
    [ ! -f started.conf ] || awk 'tolower($1) ~ /^(replicaof|slaveof)$/ { last = "follows " $2 " " $3 } END { if (last) print last }' started.conf
)

# Prints why the server could not load its data, in the words of its own checker; nothing if it could, or if that is not known.
# Valkey 9 takes its own base file for damaged if a manifest lists it. So that is checked as a snapshot, and the rest without it.
data_damage() (
    cd "$data" || exit 0
    list=appendonlydir/appendonly.aof.manifest snapshot=dump.rdb
    if [ "${appendonly-}" = no ]; then # the guard knows that the server ignores such a file
        list=''
    elif [ -s "$list" ]; then
        parts=$(awk '$1 == "file" && $5 == "type" && $6 != "h" { print "appendonlydir/" $2 }' "$list")
        [ -n "$parts" ] || exec echo "$list names no files"
        for part in $parts; do [ -f "$part" ] || exec echo "$part is missing"; done
        snapshot=$(printf '%s\n' "$parts" | grep '\.rdb$')
    else
        for part in appendonlydir/appendonly.aof.*; do [ ! -s "$part" ] || exec echo "$list is missing"; done
    fi
    command -v "$server" >/dev/null && links=$(mktemp -d) || exit 0
    {
        [ ! -s "$snapshot" ] || check_file rdb "$snapshot" "$snapshot" "$links"
        if [ -s "$list" ] && grep -v '\.rdb ' "$list" >"$links/parts.manifest"; then
            ln -s "$data"/appendonlydir/*.aof "$links" && check_file aof "$links/parts.manifest" appendonlydir "$links"
        fi
    } | head -n 1
    rm -rf "$links"
)

# The server is its checker if its name says so. It drops a last command that was cut short, so that is no damage.
check_file() { # rdb|aof FILE NAME SCRATCH-DIRECTORY
    checker=$4/valkey-check-$1.redis-check-$1
    ln -s "$(command -v "$server")" "$checker" && timeout 150 "$checker" "$2" 2>&1 </dev/null | awk -v name="$3" '
        found != "" { next }
        failed { sub(/^\[offset [0-9]*\] /, ""); found = $0 }
        /RDB ERROR DETECTED/ { failed = 1 }
        / format error$|Expected prefix|Invalid AOF manifest/ { sub(/^0x *[0-9a-f]*: /, ""); found = $0 }
        / Expected .r.n/ { garbled = 1 }
        /^AOF analyzed/ && substr($NF, 6) + 0 > (garbled ? 1024 : 1048576) { found = "its last " substr($NF, 6) " bytes can not be read" }
        END { if (found != "") print substr(name ": " found, 1, 200) }'
}

# Keeps the data files in a new directory under `aside`, as hard links, so that a full copy does not delete them. Sets `kept` to it.
# The directory gets its name only when it is complete. It replaces sets of the same files, so a crash loop makes only one.
keep_files() {
    kept=$data/aside/$(date -u +%Y%m%dT%H%M%SZ)
    while [ -e "$kept" ]; do kept=$kept+; done
    fresh=$data/aside/.new
    rm -rf "$fresh" && mkdir -p "$fresh" && data_facts >"$fresh/facts" || return 1
    for file in "$data/dump.rdb" "$data/appendonly.aof" "$data"/appendonlydir/*; do
        [ -f "$file" ] || continue
        case $file in */appendonlydir/*) mkdir -p "$fresh/appendonlydir" || return 1 ;; esac
        ln "$file" "$fresh/${file#"$data"/}" || return 1
    done
    [ ! -d "$fresh/appendonlydir" ] || sync -d "$fresh/appendonlydir" || return 1
    sync -d "$fresh/facts" "$fresh" && mv "$fresh" "$kept" && sync -d "$data/aside" "$data" || return 1
    for folder in "$data"/aside/*; do
        [ "$folder" = "$kept" ] || ! is_current "$folder" || remove_set "$folder"
    done
    return 0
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
