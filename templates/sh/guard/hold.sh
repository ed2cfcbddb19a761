# shellcheck shell=sh disable=SC2034,SC2154
# --- a server that starts without data -------------------------------------------------------------------------------------

# Whether the files that the server would load are gone. A held server writes empty ones, and its mark tells them from the files
# of a server that clients have emptied.
lacks_data() {
    ! lacks_aof || return 0
    ! keeps_none || return 1
    if [ "$appendonly" != yes ]; then
        ! has_content "$rdb"
    elif [ -s "$manifest" ]; then
        for part in $(aof_parts); do ! has_content "$data/appendonlydir/$part" || return 1; done
    else
        ! has_content "$data/appendonly.aof"
    fi
}

# A deploy lets a server without an append-only file start from its snapshot. Unless a normal stop has saved that, it is old.
lacks_aof() {
    [ "$appendonly" != yes ] && [ ! -s "$manifest" ] && grep -q '^# appendonly is being switched' "$conf" || return 1
    [ -f "$running" ] || [ -e "$unsynced" ] || [ "$(setting save)" = '' ]
}

has_content() { [ -s "$1" ] && ! { [ -e "$unsynced" ] && is_blank "$1"; }; } # FILE

is_blank() { [ "$(snapshot_start "$1" | sed -n 4p)" = 255 ]; } # FILE; 255 is the opcode that ends a snapshot

# A replica copies whatever answers at its primary's address, and any replica may be elected. So an empty server is held, by
# settings on its command line. A full copy from it never begins; by that delay, a deploy knows a held server.
# Each line has a setting, its value while the server is held, and its default.
feeds_nobody='repl-diskless-sync-delay 2147483647 5
repl-diskless-sync yes yes
repl-diskless-sync-max-replicas 0 0'
unelectable='cluster-replica-no-failover yes no'
[ "$mode" = cluster ] || unelectable='replica-priority 0 100'
serves_nobody='replica-serve-stale-data no yes'

# Sets `hold`: the arguments that hold this server, if it needs them.
choose_hold() {
    hold='' held=''
    if is_replica && lacks_data; then
        hold_replica
    else
        rm -f "$unsynced"
        # It may stand where a lost primary stood. Only a deploy, which sees all replicas, can release it.
        is_member || held=$feeds_nobody
    fi
    hold=$(printf '%s\n' "$held" | awk 'NF { printf "--%s %s ", $1, $2 }')$hold
}

# The replica is released by a process that waits beside it. No login of cluster.yml need have the rights for that, so the process
# gets a user of its own. Only the hash of its password is an argument.
hold_replica() {
    { : >"$unsynced" && sync -d "$data"; } ||
        refuse data-dir-unwritable "$unsynced can't be written" "look at its file system, owner and mode"
    held=$feeds_nobody$newline$unelectable
    if ! can_connect; then
        tell "this replica has no data, and this host has no $client: it can't be elected until a deploy releases it"
        return 0
    fi
    tell "this replica has no data: until it has copied its primary, it serves nobody and can't be elected"
    held=$held$newline$serves_nobody
    password=$(head -c 32 /dev/urandom | od -An -v -tx1 | tr -d ' \n')
    sum=$(printf %s "$password" | sha256sum)
    hold="--user shardwright:guard on #${sum%% *} +echo +info +config|get +config|set +acl|deluser"
    (cd / && secret="shardwright:guard $password" && release </dev/null &)
}

# The mark stays until the append-only file has the copy, too.
release() {
    await_server is_due || return 0
    names=$(printf '%s\n' "$held" | awk '{ printf " %s", $1 }')
    await_server talk "$address" "$asked" "CONFIG GET$names" || return 0
    values=$(printf '%s\n' "$held" | while read -r name value usual; do
        configured=$(setting "$name")
        [ "$(value_of "$name")" != "$value" ] || printf ' %s %s' "$name" "${configured:-$usual}"
    done)
    [ -z "$values" ] || await_server talk "$address" "$asked" "CONFIG SET$values" || return 0
    await_server has_saved || return 0
    rm -f "$unsynced"
    talk "$address" "$asked" 'ACL DELUSER shardwright:guard'
}

await_server() { # COMMAND...: repeats it until it succeeds; fails once the server has ended
    tries=0
    while readlink "/proc/$$/cwd" >/dev/null 2>&1; do
        ! "$@" || return 0
        if [ $((tries += 1)) -lt 20 ]; then nap 0.5; else nap 2; fi
    done
    return 1
}

is_due() { # whether the server has its copy, or a deploy has begun to release it
    talk "$address" "$asked" 'INFO replication' 'INFO stats' 'CONFIG GET repl-diskless-sync-delay' || return 1
    case $(value_of repl-diskless-sync-delay) in
    '' | 2147483647) has_copied ;;
    esac
}

# Reads the answer to INFO. The link may have come and gone between two looks. Then a replica knows since when it is down, and
# one that was promoted knows how far it had followed. An old snapshot has an offset, too, so the server must have received data.
has_copied() {
    printf '%s\n' "$said" | awk -F: '
        $0 == "master_link_status:up" { up = 1 }
        $1 == "master_link_down_since_seconds" && $2 >= 0 { was_up = 1 }
        $0 == "role:master" { promoted = 1 }
        $1 == "second_repl_offset" && $2 > 1 { followed = 1 }
        $1 == "total_net_repl_input_bytes" && $2 > 0 { received = 1 }
        END { exit !(up || (received && (was_up || (promoted && followed)))) }'
}

has_saved() {
    talk "$address" "$asked" 'INFO persistence' && ! printf '%s\n' "$said" | grep -qxE 'aof_rewrite_(in_progress|scheduled):1'
}

value_of() { # NAME: its value in the answer to CONFIG GET
    printf '%s\n' "$said" | awk -v name="$1" '/^\$/ { next } last == name { print } { last = $0 }'
}
