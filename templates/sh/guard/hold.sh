# shellcheck shell=sh disable=SC2034,SC2154
# --- a server that has not synced is held ----------------------------------------------------------------------------------

# Whether the files that the server would load are gone. A held server writes empty ones, and its mark tells them from the files
# of a server that clients have emptied.
lacks_data() {
    ! lacks_aof || return 0
    if [ "$appendonly" = yes ]; then parts=$(aof_files "$data"); else parts=dump.rdb; fi
    for part in $parts; do ! has_content "$data/$part" || return 1; done
}

# A deploy lets a server without an append-only file start from its snapshot. Unless a normal stop has saved that, it is old.
lacks_aof() {
    [ "$appendonly" != yes ] && [ ! -s "$manifest" ] && is_switching || return 1
    [ -f "$running" ] || [ -e "$unsynced" ] || [ "$(setting save)" = '' ]
}

has_content() { [ -s "$1" ] && ! { [ -e "$unsynced" ] && is_blank "$1"; }; } # FILE

# A replica copies whatever answers at its primary's address, and any replica may be elected. So an empty server is held, by
# settings on its command line. A full copy from it never begins; by that delay, a deploy knows a held server.
# Each line has a setting, its value while the server is held, and its default.
feeds_nobody='repl-diskless-sync-delay 2147483647 5
repl-diskless-sync yes yes
repl-diskless-sync-max-replicas 0 0'
unelectable='cluster-replica-no-failover yes no'
[ "$mode" = cluster ] || unelectable='replica-priority 0 100'
serves_nobody='replica-serve-stale-data no yes'
# Sentinels leave such a replica out of their list. A recovery reads that list, too, so one with data is never hidden.
hidden='replica-announced no yes'

# A replica with data may have missed any number of writes, so it is held, too, but serves clients. Its delay is as endless, and tells
# its primary how new its files are: it is the time of their last write, counted from here so that it fits.
delay_epoch=1000000000

# Sets `hold`: the arguments that hold this server, if it needs them; and `hold_user`: a line for its copy of the configuration.
choose_hold() {
    if is_replica; then own_role=replica; elif is_member; then own_role=primary; else own_role=stranger; fi
    if lacks_data; then has_files=no; else has_files=yes; fi
    held='' hold_kind=$(hold_for "$own_role" "$has_files" "$(fact elects_unsynced)")
    [ "$hold_kind" = empty ] || rm -f "$unsynced"
    case $hold_kind in
    stranger) held=$feeds_nobody ;; # only a deploy, which sees all replicas, can release it
    empty) hold_empty ;;
    unsynced) hold_unsynced ;;
    esac
    hold=$(printf '%s\n' "$held" | awk 'NF { printf "--%s %s ", $1, $2 }')$hold
}

elects_unsynced() { [ "$mode" = sentinel ] || [ "$(setting cluster-replica-validity-factor)" = 0 ]; }

hold_empty() {
    { : >"$unsynced" && sync -d "$data"; } || unwritable "$unsynced"
    held=$feeds_nobody$newline$unelectable
    if ! can_connect; then
        tell "this replica has no data, and this host has no $client: it can't be elected until a deploy releases it"
        return 0
    fi
    tell "this replica has no data: until it has copied its primary, it serves nobody and can't be elected"
    held=$held$newline$serves_nobody
    if [ "$mode" = sentinel ] && another_serves_reads; then held=$held$newline$hidden; fi
    start_releaser
}

hold_unsynced() {
    can_connect || return 0 # nothing would release it
    empty=''
    read_disk
    delay=$((written - delay_epoch))
    [ "$delay" -gt 100000000 ] && [ "$delay" -lt 2147483647 ] || delay=100000000
    held="repl-diskless-sync-delay $delay 5$newline$unelectable"
    start_releaser
}

# The replica is released by a process that waits beside it. No login of cluster.yml need have the rights for that, so the process
# gets a user of its own. With Sentinels, the guard of the primary needs that user, too.
start_releaser() {
    if [ "$mode $hold_kind" = 'sentinel unsynced' ]; then
        password=$(shared_password)
        hold_user=$(releaser_rule "$password") # not an argument: others could test guesses of the passwords against it
    else
        password=$(head -c 32 /dev/urandom | od -An -v -tx1 | tr -d ' \n')
        hold=--$(releaser_rule "$password")
    fi
    (cd / && secret="shardwright:guard $password" && release </dev/null &)
}

releaser_rule() { # PASSWORD
    echo "user shardwright:guard on #$(printf %s "$1" | sha256sum | cut -c -64) +echo +info +config|get +config|set +acl|deluser"
}

release() {
    await_server is_due || return 0
    names=$(printf '%s\n' "$held" | awk '{ printf " %s", $1 }')
    await_server talk "$address" "$asked" "CONFIG GET$names" || return 0
    values=$(printf '%s\n' "$held" | while read -r name value usual; do
        configured=$(setting "$name") current=$(value_of "$name")
        # Priority 1 is from `prefer_held`. Any other change is a deploy's.
        [ "$current" = "$value" ] || [ "$name $current" = 'replica-priority 1' ] || continue
        printf ' %s %s' "$name" "${configured:-$usual}"
    done)
    [ -z "$values" ] || await_server talk "$address" "$asked" "CONFIG SET$values" || return 0
    if [ "$mode" = sentinel ]; then refresh_sentinels "$sentinels" & fi
    # The mark stays until the append-only file has the copy, too.
    [ "$hold_kind" != empty ] || await_server has_saved || return 0
    rm -f "$unsynced"
    patience=60 # there is only one try: a second one could count as a failed login
    talk "$address" "$asked" 'ACL DELUSER shardwright:guard'
    wait
}

await_server() { # COMMAND...: repeats it until it succeeds; fails once the server has ended
    tries=0
    while readlink "/proc/$$/cwd" >/dev/null 2>&1; do
        ! "$@" || return 0
        if [ $((tries += 1)) -lt 20 ]; then nap 0.5; else nap 2; fi
    done
    return 1
}

is_due() { # whether the server has synced, or was promoted with its data, or a deploy has begun to release it
    talk "$address" "$asked" 'INFO replication' 'INFO stats' 'CONFIG GET repl-diskless-sync-delay' || return 1
    delay=$(value_of repl-diskless-sync-delay)
    [ -z "$delay" ] || [ "$delay" -ge 100000000 ] || return 0
    ! has_copied || return 0
    [ "$hold_kind" != unsynced ] || ! is_promoted || return 0
    # Sentinels give up a primary that has called itself a replica for 20 s. From then on, look every 6 s.
    if [ "$mode" = sentinel ] && [ "$tries" -ge 24 ] && [ $((tries % 3)) = 0 ] && says '^master_sync_in_progress:0'; then
        replace_self "${data##*/}"
    fi
    return 1
}

# Until it has loaded its data and taken its role, a cluster's replica gives its role as master.
is_promoted() { says '^role:master' && { [ "$mode" = sentinel ] || ! is_replica; }; }

# Reads the answer to INFO. The link may have come and gone between two looks. Then a replica knows since when it is down, and
# one that was promoted knows how far it had followed. An old snapshot has an offset, too, so the server must have received data.
has_copied() {
    ! says '^master_link_status:up' || return 0
    says '^total_net_repl_input_bytes:[1-9]' || return 1
    says '^master_link_down_since_seconds:[0-9]' || { says '^role:master' && says '^second_repl_offset:([2-9]|1[0-9])'; }
}

has_saved() { talk "$address" "$asked" 'INFO persistence' && ! says '^aof_rewrite_(in_progress|scheduled):1'; }

value_of() { # NAME: its value in the answer to CONFIG GET
    printf '%s\n' "$said" | awk -v name="$1" '/^\$/ { next } last == name { print } { last = $0 }'
}
