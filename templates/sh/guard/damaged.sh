# shellcheck shell=sh disable=SC2034,SC2154
# --- data files that the server can't read ---------------------------------------------------------------------------------

# Only a check of all data finds damage, so it needs a reason: the last start has ended before the server wrote anything.
# If that start was long ago, the server may have been idle. Then the mark `suspect` lets the next such start count.
wrote_nothing() {
    [ -f "$running" ] && [ ! -e "$stopped" ] || return 1
    for file in "$rdb" "$data/appendonly.aof" "$data"/appendonlydir/*; do
        # shellcheck disable=SC3013  # dash and busybox know -nt
        [ ! "$file" -nt "$running" ] || return 1
    done
}

started_lately() { [ $(($(date +%s) - $(stat -c %Y "$running"))) -lt 60 ]; }

note_failure() { ! wrote_nothing || ! started_lately || as_user touch "$suspect"; }

failed_before() {
    if ! wrote_nothing; then
        [ ! -e "$suspect" ] || rm -f "$suspect"
        return 1
    fi
    [ -e "$suspect" ] || started_lately || { touch "$suspect" && false; }
}

# Moves damaged files aside if another member has data. It waits for members that are down: a service manager would give up
# before they have booted. A file of a newer version is not damaged, and a full copy would be as unreadable.
replace_damaged() { # PORT
    failed_before && can_connect && has_writes || return 0
    find_members "$1"
    [ -n "$shard" ] && ! talk "$address" "$asked" PING || return 0
    damage=$(data_damage)
    case $damage in '' | *'format version'*) return 0 ;; esac
    start=$(ticks)
    until find_donor; do
        if [ -z "$waits" ] || [ $(($(ticks) - start)) -ge $((limit * 100)) ]; then
            tell "the data files are damaged ($damage), and no other member is known to have current data: nothing is changed"
            return 0
        fi
        tell_once "the data files are damaged ($damage); waiting, at most $limit s: $waits"
        nap 1
    done
    move_damaged
}

# Nobody can move files in a container that does not start. So files that `ask` would refuse go aside if a primary has the data.
replace_refused() { # PORT
    damage=$({ check_aof_parts && check_aof_on; } 2>&1) && return 0
    damage=${damage#*] } empty=''
    damage=${damage%%: the server would*}
    can_connect && find_members "$1" && find_donor master || return 0
    move_damaged
}

move_damaged() {
    set_files_aside ||
        refuse data-dir-unwritable "the damaged files in $data can't be moved aside" "look at its file system, owner and mode"
    tell "the data files are damaged ($damage), and $donor has data: they were moved to $kept"
    choose_aof
}

find_donor() { # [ROLE]: sets `donor` to a member that has keys; otherwise `waits`, if one may still have some
    waits=''
    read_disk
    while read -r donor flags pong; do
        if ! ask_server "${donor%:*}" "${donor##*:}"; then
            case ,$flags, in *,master,*) ;; *) waits="$donor does not answer" ;; esac
        elif [ "$loading" = 1 ]; then
            waits="$donor is loading its data"
        elif [ "$role" != "${1:-$role}" ] || fell_behind; then
            continue
        elif [ "$filled" = yes ] && { [ "$member" = yes ] || [ "$follows" = yes ]; }; then
            return 0
        fi
    done <<EOF
$shard
EOF
    return 1
}

# Whether the member is a replica of this server that has missed over 30 s of its writes. It takes a consent to let that one lead.
fell_behind() {
    [ "$follows" = yes ] || return 1
    if [ "$age" -ge 0 ]; then
        contact=$(($(date +%s) - age))
    else # it has restarted
        case ,$flags, in *,fail,*) contact=$((pong / 1000)) ;; *) return 1 ;; esac
    fi
    [ $((written - contact)) -gt 30 ]
}
