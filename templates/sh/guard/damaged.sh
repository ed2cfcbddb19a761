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
# before they have booted.
replace_damaged() { # PORT
    damage=$(evident_damage "$data" "$appendonly")
    if [ -z "$damage" ] && has_retired_aof && ! is_replica; then damage='dump.rdb is missing'; fi
    [ -n "$damage" ] || { failed_before && has_writes; } || return 0
    can_connect || return 0
    find_members "$1"
    [ -n "$shard" ] && ! talk "$address" "$asked" PING || return 0
    [ -n "$damage" ] || damage=$(data_damage "$data" "$appendonly" "$server" "$(data_settings "$conf")")
    [ -n "$damage" ] || return 0
    start=$(ticks)
    until find_donor ''; do
        if [ -z "$waits" ] || is_allowed || [ $(($(ticks) - start)) -ge $((limit * 100)) ]; then
            keep_damaged "$1"
            return 0
        fi
        wait_because "the data files are damaged ($damage); waiting, at most $limit s: $waits"
        nap 1
    done
    move_damaged
}

# Usually, the server then ends and says why. But it would start from an empty base, and a replica would copy what is left.
keep_damaged() { # PORT
    wait_because "the data files are damaged ($damage), and no other member is known to have current data: nothing is changed"
    base=$data/$(aof_files "$data" | grep '\.rdb$')
    [ "$appendonly" = yes ] && [ -f "$base" ] && [ ! -s "$base" ] || return 0
    [ -n "$waits$outdated" ] && ! is_allowed && ! is_replica || return 0
    refuse data-damaged "$data/$damage: the server would start without those keys, and its replicas would drop them" \
        "bring the other members back, and deploy; or '$0 allow $1' lets it start with the keys that are left"
}

move_damaged() {
    set_files_aside || unusable "its damaged files can't be moved aside"
    tell "the data files are damaged ($damage), and $member_at has data: they were moved to $kept"
    choose_aof
}

find_donor() { # ROLE or '': sets `member_at` to a member that has keys; otherwise `waits`, if one may still have some, and `outdated`
    waits='' outdated=''
    read_disk
    ask_until is_donor "$@"
}

is_donor() { # ROLE or ''
    case $heard,$loading,$flags, in
    said,1,*) waits="$member_at is loading its data" ;;
    said,* | *,master,*) ;;
    *) waits="$member_at does not answer" ;;
    esac
    [ "$heard $loading $filled $role" = "said 0 yes ${1:-$role}" ] || return 1
    last_sign=$failed_at # if it has restarted
    [ "$age" -lt 0 ] || last_sign=$(($(date +%s) - age))
    standing=$(donor_standing "$follows" "$member" "$written" "$last_sign")
    [ "$standing" != outdated ] || outdated=$member_at
    [ "$standing" = donor ]
}
