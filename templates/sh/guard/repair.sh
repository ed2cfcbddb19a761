# shellcheck shell=sh
# --- what a crash leaves in a data directory -------------------------------------------------------------------------------

# After a power cut, an append-only file may end in a part of a command, and in zeros. Neither was ever synced. No server loads
# the zeros. Most would drop the command, but leave its transaction open, so that the next start loses all later writes.
repair_aof() ( # DATA SERVER
    for part in $(aof_tail "$1"); do
        size=$(stat -c %s "$1/$part")
        ending=$(commands_end "$1/$part" "$2")
        case $ending in
        whole* | garbled*) continue ;;
        torn*) cut_file "$1" "$part" "$size" "${ending#* }" && continue ;;
        esac
        # The file is too large to read in time, or the disk is full. Zeros need no copy, and the server drops the rest.
        content=$(content_size "$1/$part")
        [ "$content" -lt "$size" ] || continue
        shorten "$1/$part" "$size" "$content" || continue
        tell "$1/$part ended in $((size - content)) zero bytes: they were cut off"
    done
)

ends_abruptly() ( # DATA: whether it needs `repair_aof`, as far as the last byte shows
    for part in $(aof_tail "$1"); do
        [ ! -s "$1/$part" ] || [ "$(tail -c 1 "$1/$part" | wc -l)" -eq 1 ] || exit 0
    done
    exit 1
)

cut_file() ( # DATA FILE SIZE NEW-SIZE: keeps the bytes of the last five cuts
    kept=$1/cut/$(date -u +%Y%m%dT%H%M%SZ)-${2##*/}-from-$4
    # shellcheck disable=SC2154  # from durable.sh
    mkdir -p "$1/cut" && tail -c "+$(($4 + 1))" "$1/$2" | sh -c "$durable_write" sh "$kept" 077 && sync -d "$1" || exit 1
    [ "$(stat -c %s "$kept")" = $(($3 - $4)) ] && shorten "$1/$2" "$3" "$4" || exit 1
    tell "$1/$2 ended in an incomplete write: its last $(($3 - $4)) bytes were moved to $kept"
    set -- "$1"/cut/*
    while [ $# -gt 5 ]; do
        [ "$1" = "$kept" ] || rm -f "$1"
        shift
    done
)

# The file keeps its time, by which copies are compared. If it has grown, another server is still writing it.
shorten() ( # FILE SIZE NEW-SIZE
    [ "$(stat -c %s "$1")" = "$2" ] || exit 1
    stamp=${1%/*}/temp-time
    touch -r "$1" "$stamp"
    dd if=/dev/null of="$1" bs=1 seek="$3" 2>/dev/null || exit 1
    touch -r "$stamp" "$1"
    rm -f "$stamp"
    sync -d "$1"
)
